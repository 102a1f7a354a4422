"""Lets a test watch the calls that make files durable, on Linux and on macOS."""

from __future__ import annotations

import os
from collections.abc import Callable
from pathlib import Path

import pytest


def before_each_sync(monkeypatch: pytest.MonkeyPatch, watch: Callable[[int], object]) -> None:
    """Calls `watch` with the descriptor before each fsync, and before each fdatasync if the system has it."""
    for name in ("fsync", "fdatasync"):
        if sync := getattr(os, name, None):
            monkeypatch.setattr(os, name, lambda descriptor, sync=sync: (watch(descriptor), sync(descriptor)))


def path_of(descriptor: int, root: Path) -> str:
    """Returns the path of an open file or directory, relative to the directory `root` that contains it."""
    (path,) = (path for path in (root, *root.rglob("*")) if os.path.samestat(path.stat(), os.fstat(descriptor)))
    return str(path.relative_to(root))
