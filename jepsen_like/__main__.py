"""`python -m jepsen_like check HISTORY [--out DIRECTORY]`."""

from __future__ import annotations

import argparse
import sys
from collections.abc import Sequence
from pathlib import Path

from jepsen_like.command import BAD_INPUT, check_command
from raftkafka.operating_system import exit_on_windows


def main(arguments: Sequence[str] | None = None) -> int:
    """Runs the command and returns its exit code."""
    exit_on_windows()
    parser = argparse.ArgumentParser(
        prog="python -m jepsen_like", description="Check a history of client operations on a log for anomalies."
    )
    commands = parser.add_subparsers(required=True, metavar="COMMAND")
    checking = commands.add_parser("check", help="Check a history. Exit code 0: valid, 1: invalid, 2: bad input, 3: unknown.")
    checking.add_argument("history", type=Path, metavar="HISTORY", help="A history as JSON lines.")
    checking.add_argument("--out", type=Path, action="append", default=[], metavar="DIRECTORY", help="Also write plots, as SVG files.")
    given = parser.parse_args(arguments)
    if len(set(given.out)) > 1:
        sys.stderr.write(f"Warning: --out is given {len(given.out)} times, but it takes one value. Only the last one is used.\n")
    code, text = check_command(given.history, given.out[-1] if given.out else None)
    (sys.stderr if code == BAD_INPUT else sys.stdout).write(text)
    return code


if __name__ == "__main__":
    sys.exit(main())
