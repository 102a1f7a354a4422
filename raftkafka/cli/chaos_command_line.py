"""Writes the command line that repeats a chaos run."""

from __future__ import annotations

import os
import shlex
from collections.abc import Collection, Iterator
from typing import Any

import click
from click.core import ParameterSource

from raftkafka.base.advice import own_name


def command_line(context: click.Context, *, seed: int, without: Collection[str] = ()) -> str:
    """Returns every option of the user's command line, except `--seeds` and those in `without`, and always the seed."""
    home = os.environ.get("RAFTKAFKA_HOME")
    words = [*([f"RAFTKAFKA_HOME={shlex.quote(home)}"] if home and context.params["cluster"] else []), own_name(), "chaos"]
    for parameter in context.command.params:
        name = parameter.name or ""
        is_given = name == "seed" or context.get_parameter_source(name) is ParameterSource.COMMANDLINE
        if is_given and parameter.opts[0] not in ("--seeds", *without):
            words += _words_of(parameter, seed if name == "seed" else context.params[name])
    return " ".join(words)


def _words_of(parameter: click.Parameter, value: Any) -> Iterator[str]:
    if isinstance(value, bool):
        yield (parameter.opts if value else parameter.secondary_opts)[0]
        return
    if isinstance(value, dict):
        texts = [f"{key}={each}" for key, each in value.items()]
    else:
        texts = list(value) if isinstance(value, tuple) else [str(value)]
    for text in texts:
        yield f"{parameter.opts[0]} {_quoted(text)}"


def _quoted(text: str) -> str:
    """Quotes a word for bash and zsh. A report prints no control character, so such a word needs the form that has escapes."""
    if text.isprintable():
        return shlex.quote(text)
    encoded = os.fsencode(text)
    escaped = [chr(byte) if 32 <= byte < 127 and chr(byte) not in "'\\" else f"\\x{byte:02x}" for byte in encoded]
    return f"$'{''.join(escaped)}'"
