"""On native Windows every entry point says to use WSL, and the pytest plugin does not disturb unrelated tests."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

from raftkafka.operating_system import WINDOWS_MESSAGE

pytestmark = pytest.mark.slow

AS_WINDOWS = """
import sys
sys.modules.update(dict.fromkeys(["fcntl", "grp", "pwd", "resource", "termios"]))
import raftkafka.operating_system
raftkafka.operating_system.is_windows = lambda: True
"""
"""Setting `sys.platform` would make the standard library import modules that only Windows has."""


@pytest.mark.parametrize(
    "command",
    ["raftkafka --help", "raftkafka.cli.main broker server.properties", "raftkafka.cluster.balance_demo", "jepsen_like check history"],
)
def test_an_entry_point_says_to_use_wsl(command: str) -> None:
    code = AS_WINDOWS + "import runpy; runpy.run_module(sys.argv.pop(1), run_name='__main__')"
    done = subprocess.run([sys.executable, "-c", code, *command.split()], capture_output=True, text=True, timeout=120)
    assert (done.returncode, done.stdout, done.stderr) == (1, "", WINDOWS_MESSAGE + "\n")


TESTS = """
import importlib.metadata, sys

def test_unrelated():
    loaded = {name for name in sys.modules if name.startswith(("raftkafka.", "trio", "attr"))}
    assert loaded == {"raftkafka.operating_system", "raftkafka.testing", "raftkafka.testing.plugin"}
    assert len(list(importlib.metadata.distributions(name="pytest"))) == 1

def test_with_a_cluster(kafka):
    pass
"""


def test_only_tests_that_use_a_fixture_load_the_package_and_fail(tmp_path: Path) -> None:
    (tmp_path / "test_application.py").write_text(TESTS)
    code = AS_WINDOWS + "import pytest; pytest.main(['-q', '-p', 'raftkafka.testing.plugin', '-p', 'no:cacheprovider'])"
    environment = os.environ | {"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    done = subprocess.run([sys.executable, "-c", code], cwd=tmp_path, env=environment, capture_output=True, text=True, timeout=120)
    assert "1 passed" in done.stdout and "1 error" in done.stdout, done.stdout + done.stderr
    assert f"ClusterError: {WINDOWS_MESSAGE}" in done.stdout
