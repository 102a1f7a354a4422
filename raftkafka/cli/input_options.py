"""The options of `raftkafka chaos` that describe the input of a user's application."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from raftkafka.cli.chaos_sections import Number, Section, option

if TYPE_CHECKING:
    from jepsen_like.application.inputs.settings import Header, Input

INPUTS = ("--input-topic", "--input-command")
"""A run has an input if it has one of these options."""
_FOR_OWN_RECORDS = ("--input-template", "--input-file", "--input-key", "--input-header")
"""The options that describe records which the run produces itself."""

INPUT_OPTIONS = (
    option("--input-topic", section=Section.INPUT, needs="--run", metavar="TOPIC", help="Feed records to this topic."),
    option(
        "--input-template",
        section=Section.INPUT,
        needs="--input-topic",
        metavar="TEXT",
        help="The value of each input, in which {id} becomes a unique number and {key} one of twelve keys. "
        "It may also contain {uuid}, {now}, {now_ms} and {now_s}.",
    ),
    option(
        "--input-file",
        section=Section.INPUT,
        needs="--input-topic",
        type=click.Path(path_type=Path),
        metavar="FILE",
        help="Feed the lines of this JSON Lines file.",
    ),
    option(
        "--input-id",
        section=Section.INPUT,
        needs="--input-file",
        default="id",
        metavar="FIELD",
        show_default=True,
        help="The field of a line that holds its unique id.",
    ),
    option(
        "--input-key",
        section=Section.INPUT,
        needs="--input-topic",
        metavar="TEXT",
        help="The template of each input's key (default: {key}). "
        "With a file of records, this names the field that holds the key (default: the id).",
    ),
    option(
        "--input-header",
        section=Section.INPUT,
        needs="--input-topic",
        metavar="NAME=TEMPLATE",
        multiple=True,
        help="A header of each input. Repeat the option for more.",
    ),
    option(
        "--input-command",
        section=Section.INPUT,
        needs="--run",
        metavar="COMMAND",
        help="Let this command send the input. It reads one id from each line of its standard input, and prints each id that was accepted.",
    ),
    option(
        "--input-rate",
        section=Section.INPUT,
        needs=INPUTS,
        type=Number(0.1, 2_000),
        help="Inputs per second. By default, the run chooses the rate.",
    ),
    option(
        "--input-poison",
        section=Section.INPUT,
        needs="--input-topic",
        metavar="TEXT",
        help="Also feed one record with this value, which the application must get past.",
    ),
    option("--input-duplicates", section=Section.INPUT, needs=INPUTS, is_flag=True, help="Feed every twentieth input twice."),
)


def check_input_options(given: Collection[str]) -> None:
    """Raises a usage error for input options that contradict each other."""
    for name in _FOR_OWN_RECORDS:
        if name in given and "--input-command" in given:
            raise click.UsageError(f"{name} cannot be combined with --input-command, which makes the input itself.")
    if "--input-template" in given and "--input-file" in given:
        raise click.UsageError("--input-template cannot be combined with --input-file. Choose one of them.")


def input_of(values: Mapping[str, Any]) -> Input | None:
    """Returns the input that the options describe, and reads its file. Raises a usage error."""
    from jepsen_like.application.inputs.files import with_input_file
    from jepsen_like.application.inputs.settings import DEFAULT_KEY_TEMPLATE, DEFAULT_VALUE_TEMPLATE, Input, InvalidInput
    from jepsen_like.application.inputs.templates import TemplateChecker

    if values["input_topic"] is None and values["input_command"] is None:
        return None
    template = DEFAULT_VALUE_TEMPLATE if values["input_template"] is None else values["input_template"]
    source = Input(
        topic=values["input_topic"],
        command=values["input_command"],
        templates=[template],
        key_template=DEFAULT_KEY_TEMPLATE if values["input_key"] is None else values["input_key"],
        header_templates=[_header(text) for text in values["input_header"]],
        records_per_s=values["input_rate"],
        has_duplicates=values["input_duplicates"],
        poison=values["input_poison"],
    )
    path = values["input_file"]
    try:
        if path is None:
            TemplateChecker(source).check(template)
        else:
            source = with_input_file(source, path, id_field=values["input_id"], key_field=values["input_key"])
    except InvalidInput as error:
        raise click.UsageError(f"{path or '--input-template'}: {error}") from None
    if values["ordered"]:
        _check_shared_keys(source, has_key_option=values["input_key"] is not None)
    return source


def _header(text: str) -> Header:
    from jepsen_like.application.inputs.settings import Header

    name, equals, template = text.partition("=")
    if not (equals and name and name.isprintable()):
        raise click.UsageError(f"--input-header needs NAME=TEMPLATE, such as 'id={{uuid}}', but it is {text[:80]!r}.")
    return Header(name, template)


def _check_shared_keys(source: Input, *, has_key_option: bool) -> None:
    """Raises a usage error if no two inputs would have the same key, because the check of their order could then never fail."""
    from jepsen_like.application.inputs.templates import ID, UUID

    if source.records:
        if not has_key_option:
            raise click.UsageError("--ordered needs --input-key, because each line of the file would have a key of its own.")
    elif not source.key_template or ID in source.key_template or UUID in source.key_template:
        raise click.UsageError(f"--ordered needs inputs that share a key, but --input-key is {source.key_template[:80]!r}. Use {{key}}.")
