"""The option `--config`, which reads the other options of a command from a TOML file.

A key is an option's name. A table stands for a prefix, so `topic` under `[input]` is `--input-topic`. The command line overrides the file.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

import click

MAX_BYTES = 1 << 20
_PAIRS = "set"
"""The option that takes `key=value` pairs, which the file gives as a table."""


def load_config(context: click.Context, parameter: click.Parameter, path: Path | None) -> Path | None:
    """The callback of the option. Raises a usage error that names the file and the key."""
    import tomllib

    from raftkafka.base.text_files import UnreadableText, read_text_file
    from raftkafka.faults.kinds import suggestion

    if path is None:
        return None
    try:
        if path.stat().st_size > MAX_BYTES:
            raise click.UsageError(f"{path} is larger than the limit of {MAX_BYTES >> 20} MiB.")
        data = tomllib.loads(read_text_file(path, comment_marks="#"))
    except OSError as error:
        raise click.UsageError(f"{path} cannot be read: {error.strerror}.") from None
    except (UnreadableText, tomllib.TOMLDecodeError, RecursionError) as error:
        raise click.UsageError(f"{path} is not valid TOML: {error}.") from None
    options = {
        each.opts[0].removeprefix("--"): each for each in context.command.params if each is not parameter and each.opts[0] != "--list"
    }
    defaults: dict[str, Any] = {}
    for keys, value in _entries(data, stop_at=_PAIRS):
        name, written = "-".join(keys).replace("_", "-"), ".".join(keys)[:200]
        if name not in options:
            misplaced = f"Move {keys[-1]} above the first table. " if len(keys) > 1 and keys[-1] in options else ""
            raise click.UsageError(
                f"{path}: there is no key {written!r}. {misplaced or suggestion(name[:200], options)}`--help` lists the options."
            )
        option = options[name]
        if option.name in defaults:
            raise click.UsageError(f"{path}: {written} is given twice.")
        try:
            defaults[option.name or ""] = _checked(option, value, path.parent)
            option.type_cast_value(context, defaults[option.name or ""])
        except click.BadParameter as error:
            raise click.UsageError(f"{path}: {written}: {error.message}") from None
    if not defaults:
        raise click.UsageError(f"{path} has no keys.")
    context.default_map = defaults
    return path


def _entries(table: Mapping[str, Any], *, stop_at: str = "") -> Iterator[tuple[tuple[str, ...], Any]]:
    for key, value in table.items():
        if isinstance(value, dict) and key != stop_at:
            yield from (((key, *keys), each) for keys, each in _entries(value))
        else:
            yield (key,), value


def _checked(option: click.Parameter, value: Any, directory: Path) -> Any:
    """Returns the value as the option takes it. A relative path starts at the file's directory."""
    if isinstance(value, dict):
        return [f"{'.'.join(keys)}={str(each).lower() if isinstance(each, bool) else each}" for keys, each in _entries(value)]
    if option.multiple:
        values = value if isinstance(value, list) else [value]
        _require(all(isinstance(each, str) for each in values), "a list of strings", value)
        return values
    if isinstance(option.type, click.types.BoolParamType):
        _require(isinstance(value, bool), "true or false", value)
    elif isinstance(option.type, click.types.IntParamType):
        _require(type(value) is int, "an integer", value)
    elif isinstance(option.type, click.types.FloatParamType):
        _require(type(value) in (int, float), "a number", value)
    else:
        _require(isinstance(value, str) and "\0" not in value, "a string in quotes", value)
        if isinstance(option.type, click.Path) or option.metavar == "FILE":
            return str(directory / value)
    return value


def _require(is_valid: bool, expected: str, value: object) -> None:
    if not is_valid:
        raise click.BadParameter(f"expected {expected}, but found {str(value)[:80]!r}.")
