"""Click callbacks that check output paths before a command starts, so that a long run does not fail when it writes its result."""

from __future__ import annotations

import os
import tempfile
from pathlib import Path

import click


def writable_file(_ctx: click.Context, _param: click.Parameter, value: Path | None) -> Path | None:
    """Checks that a file can be written, and creates its parent directory."""
    if value is None:
        return None
    if value.is_dir():
        raise click.BadParameter(f"{value} is a folder; name a file in it")
    if value.exists() and not os.access(value, os.W_OK):
        raise click.BadParameter(f"{value} cannot be written")
    _require_room(value.parent)
    value.parent.mkdir(parents=True, exist_ok=True)
    return value


def writable_folder(_ctx: click.Context, _param: click.Parameter, value: Path | None) -> Path | None:
    """Checks that a directory and files in it can be created, without creating it."""
    if value is not None:
        _require_room(value)
    return value


def _require_room(folder: Path) -> None:
    existing = next(each for each in (folder.absolute(), *folder.absolute().parents) if each.exists())
    try:
        with tempfile.TemporaryFile(dir=existing):
            pass
    except OSError as error:
        raise click.BadParameter(f"cannot write to {folder}: {(error.strerror or str(error)).lower()}") from None
