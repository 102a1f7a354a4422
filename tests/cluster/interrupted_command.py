"""Runs `raftkafka` and interrupts it before one of its steps: `python interrupted_command.py STEP SIGNAL ARGUMENT...`.

A step is anything that outlives the command: a change to the clusters' home, a new process, a signal, or a request that changes the
cluster. The steps are found with audit hooks, so a step that is added to a command is tested without a change here. Each is printed.
"""

from __future__ import annotations

import itertools
import os
import signal
import sys
from typing import Any

from raftkafka.cli.main import main
from raftkafka.client import connection

_READ_ONLY = ("ApiVersions", "Describe", "List", "Metadata")


def interrupt_before(last: int, number: signal.Signals) -> None:
    counter = itertools.count(1)

    def step(what: str) -> None:
        os.write(2, f"step: {what}\n".encode())
        if next(counter) == last:
            signal.raise_signal(number)

    def audit(event: str, arguments: tuple[Any, ...]) -> None:
        if event in ("os.rename", "os.remove", "os.rmdir", "shutil.rmtree"):
            path = str(arguments[0])
            if path.startswith(os.environ["RAFTKAFKA_HOME"]) and os.path.lexists(path):
                step(f"{event} {path}")
        elif event in ("subprocess.Popen", "socket.sendmsg") or (event == "os.kill" and arguments[1]):
            step(event)

    def api_of(message: object) -> Any:
        api = original(message)
        if not api.name.startswith(_READ_ONLY):
            step(api.name)
        return api

    original, connection.api_of = connection.api_of, api_of
    sys.addaudithook(audit)


if __name__ == "__main__":
    signal.signal(signal.SIGINT, signal.default_int_handler)
    interrupt_before(int(sys.argv[1]), signal.Signals[sys.argv[2]])
    main(sys.argv[3:])
