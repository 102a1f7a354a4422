"""A folder in which a test runs the `raftkafka cluster` commands, as a user does."""

from __future__ import annotations

import contextlib
import os
import subprocess
from collections.abc import Iterator
from pathlib import Path

import psutil
import pytest

from raftkafka.base.program import program
from raftkafka.cli.main import main
from raftkafka.cluster.layout import ClusterLayout, load_layout
from raftkafka.cluster.process_control.process_table import end_process
from tests.ports import free_first_port


class LocalFolder:
    """The home of a cluster named `dev`."""

    def __init__(self, home: Path, port: int | None = None) -> None:
        self.home = home
        self.directory = home / "dev"
        self.port = port or free_first_port(4)

    def up_arguments(self, node_count: int, *options: str) -> list[str]:
        return ["up", "--nodes", str(node_count), "--port", str(self.port), "--no-console", *options]

    def run(self, *arguments: str) -> int:
        """Runs a command in this process, which is faster than `begin`, and returns its exit code."""
        with pytest.MonkeyPatch.context() as patch, pytest.raises(SystemExit) as ended:  # noqa: PT012
            patch.setenv("RAFTKAFKA_HOME", str(self.home))
            main(["cluster", *arguments])
        return int(ended.value.code or 0)

    def begin(self, *arguments: str, command: list[str] | None = None, **variables: str) -> subprocess.Popen[str]:
        """Starts a command in a process of its own, whose stdout also gets its stderr."""
        return subprocess.Popen(
            [*(command or program()), "cluster", *arguments],
            env={**os.environ, "RAFTKAFKA_HOME": str(self.home), **variables},
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            errors="replace",
        )

    def layout(self) -> ClusterLayout:
        layout = load_layout("dev", home=self.home)
        assert layout is not None
        return layout

    def pids(self) -> set[int]:
        """Returns the nodes and consoles that were started here. It does not use the records or the search of the code under test."""
        found = set()
        for process in psutil.process_iter():
            with contextlib.suppress(psutil.Error):
                words = process.cmdline()
                is_node = any(word.startswith(f"{self.directory}/node") for word in words)
                if is_node or ("--listen-fd" in words and process.environ().get("RAFTKAFKA_HOME") == str(self.home)):
                    found.add(process.pid)
        return found


@contextlib.contextmanager
def local_folder(home: Path, port: int | None = None) -> Iterator[LocalFolder]:
    """Yields a folder, and kills the processes that were started in it afterwards."""
    folder = LocalFolder(home, port)
    try:
        yield folder
    finally:
        for pid in folder.pids():
            end_process(pid)
