"""Writes a script for each tool to `bin/`, under Apache Kafka's name with and without `.sh`, so that commands from Kafka's docs work.

It also makes the paths that pip installed relative, so that the checkout can be moved.

    python -m raftkafka.tools.scripts bin .venv/bin/raftkafka

`bin/` is never added to PATH automatically, so it does not shadow Apache Kafka's tools. A script that this module wrote is removed when its
tool no longer exists.
"""

from __future__ import annotations

import os
import sys
from pathlib import Path

from raftkafka.tools.registry import SCRIPTS

_MARK = "# Written by raftkafka's set-up."


def write_scripts(directory: Path, program: Path) -> None:
    """Writes the scripts. `program` is the path of the `raftkafka` executable."""
    directory.mkdir(parents=True, exist_ok=True)
    # A script follows the path from the directory in which it really is, so symbolic links to that directory must be resolved.
    relative = os.path.relpath(program.absolute(), directory.resolve())
    wanted = {f"{script}{ending}" for script in SCRIPTS for ending in ("", ".sh")}
    for path in directory.iterdir():
        if path.name not in wanted and path.is_file() and _MARK in path.read_text(errors="replace"):
            path.unlink()
    for name in sorted(wanted):
        path = directory / name
        text = (
            f"#!/bin/sh\n{_MARK} Apache Kafka's {name}, in Python.\n"
            'self=$(readlink -f "$0" 2>/dev/null) || self=$0\n'
            f'exec "$(dirname "$self")/{relative}" {name.removesuffix(".sh")} "$@"\n'
        )
        if not path.exists() or path.read_text() != text:
            path.write_text(text)
            path.chmod(0o755)


def make_movable(program: Path) -> None:
    """Rewrites the `raftkafka` executable and the `.pth` file of a virtual environment so that they use relative paths."""
    program.write_text(
        f'#!/bin/sh\n{_MARK}\nself=$(readlink -f "$0" 2>/dev/null) || self=$0\n'
        'exec "$(dirname "$self")/python" -P -m raftkafka.cli.main "$@"\n'
    )
    program.chmod(0o755)
    root = Path(__file__).absolute().parents[2]
    for path in program.absolute().parents[1].glob("lib/python*/site-packages/_*raftkafka*.pth"):
        path.write_text(os.path.relpath(root, path.parent) + "\n")


if __name__ == "__main__":
    make_movable(Path(sys.argv[2]))
    write_scripts(Path(sys.argv[1]), Path(sys.argv[2]))
