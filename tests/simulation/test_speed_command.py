"""`raftkafka sim-speed`, as the benchmark calls it."""

from __future__ import annotations

import json

import pytest
from click.testing import CliRunner

from raftkafka.cli.commands import commands


@pytest.mark.slow
def test_speed_of_each_run_is_printed_as_json() -> None:
    called = CliRunner().invoke(commands, ["sim-speed", "--count", "2", "--batches-per-second", "2"])
    assert called.exit_code == 0, called.output
    found = json.loads(called.output)
    assert len(found["runs"]) == 2
    assert min(found["runs"]) > 0
    assert found["batches_per_virtual_s"] in (1, 2, 3)
