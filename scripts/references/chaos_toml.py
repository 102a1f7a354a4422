"""The tables of keys in the reference of `chaos.toml`. The text above them is written by hand."""

from __future__ import annotations

import click

from raftkafka.cli.chaos_commands import chaos
from raftkafka.cli.config_file import is_path, options_by_key, takes_pairs
from scripts.references.commands import meaning_of
from scripts.references.markdown import code, document, notice, prose, table

NOTICE = notice("the options of raftkafka chaos, from here to the end,")


def with_current_keys(page: str) -> str:
    """Returns the page with a table of keys for each section of `raftkafka chaos --help`."""
    keys = {option: key for key, option in options_by_key(chaos).items()}
    blocks = [page[: page.index(NOTICE)] + NOTICE]
    for heading, options in chaos.option_sections().items():
        rows = [(code(keys[option]), _type_of(option), _meaning_of(option)) for option in options if option in keys]
        if rows:
            blocks += [f"### {prose(heading)}", table(("key", "type", "meaning"), rows)]
    return document(blocks)


def _meaning_of(option: click.Option) -> str:
    return meaning_of(option).replace(" Repeat the option for more keys.", "").replace(" Repeat the option for more.", "")


def _type_of(option: click.Option) -> str:
    if takes_pairs(option):
        return "table or list"
    if option.multiple:
        return "list"
    if isinstance(option.type, click.types.BoolParamType):
        return "boolean"
    if isinstance(option.type, click.types.IntParamType):
        return "integer"
    if isinstance(option.type, click.types.FloatParamType):
        return "number"
    return "path" if is_path(option) else "string"
