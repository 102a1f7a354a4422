"""Emulates macOS on Linux, in every Python process that a command starts. See docs/get-started/platforms.md.

    python -m tests.macos make cluster

`startup/` has the emulation itself. It is put on PYTHONPATH, where Python imports `sitecustomize` from before it runs any other code.
"""

from __future__ import annotations

import os
from collections import defaultdict
from collections.abc import Mapping
from pathlib import Path

_HERE = Path(__file__).parent


def emulating(environment: Mapping[str, str], *, trace: Path | None = None) -> dict[str, str]:
    """Returns the environment with the emulation enabled. Each process records the emulated behaviours that it triggers in `trace`."""
    added = {
        "PYTHONPATH": os.pathsep.join(filter(None, [str(_HERE / "startup"), environment.get("PYTHONPATH")])),
        "PATH": os.pathsep.join([str(_HERE / "bin"), environment.get("PATH", os.defpath)]),
    }
    return {**environment, **added, **({"RAFTKAFKA_MACOS_TRACE": str(trace)} if trace else {})}


def behaviours_met(trace: Path) -> Mapping[int, set[str]]:
    """Returns the emulated behaviours that each process has triggered so far, by pid."""
    met: defaultdict[int, set[str]] = defaultdict(set)
    for line in trace.read_text().splitlines():
        pid, _, behaviour = line.partition(" ")
        met[int(pid)].add(behaviour)
    return met
