"""Builds the command lines with which raftkafka starts itself as a subprocess."""

from __future__ import annotations

import sys
from pathlib import Path


def program(*arguments: str) -> list[str]:
    """Returns the command that runs `raftkafka` with these arguments."""
    return module("raftkafka.cli.main", *arguments)


def module(name: str, *arguments: str) -> list[str]:
    """Returns the command that runs one of raftkafka's modules.

    `-P` keeps the current directory off `sys.path`, so that a user's file such as `queue.py` cannot shadow a module. The option is omitted
    only
    for a checkout that was never installed, because Python finds such a checkout through the current directory.
    """
    root = str(Path(__file__).parents[2])
    installed = sys.flags.safe_path or root in sys.path[1:]
    return [sys.executable, *(["-P"] if installed else []), "-m", name, *arguments]
