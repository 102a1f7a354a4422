"""The options of `raftkafka chaos` that describe the outputs of a user's application."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any

import click

from raftkafka.cli.chaos_sections import Section, option
from raftkafka.cli.input_options import INPUTS

if TYPE_CHECKING:
    from jepsen_like.application.outputs.settings import Outputs, Range

MAX_COUNT = 1_000
_OUTPUTS = ("--output-topic", "--output-command")
_COUNT = re.compile(r"((?P<topic>.+)=)?(?P<least>[0-9]{1,9})(-(?P<most>[0-9]{1,9}))?")

OUTPUT_OPTIONS = (
    option(
        "--output-topic",
        section=Section.OUTPUT,
        needs=INPUTS,
        metavar="TOPIC",
        multiple=True,
        help="Look for the id of each input in this topic. Repeat the option for more.",
    ),
    option(
        "--output-command",
        section=Section.OUTPUT,
        needs=INPUTS,
        metavar="COMMAND",
        multiple=True,
        help="Look for the ids in what this command prints, one line for each record. Repeat the option for more.",
    ),
    option(
        "--output-match",
        section=Section.OUTPUT,
        needs=_OUTPUTS,
        type=click.Choice(["any", "all"]),
        help="Whether an id must reach any one of the outputs, or all of them. By default, the run measures that without faults.",
    ),
    option(
        "--output-count",
        section=Section.OUTPUT,
        needs=_OUTPUTS,
        metavar="[TOPIC=]COUNT",
        multiple=True,
        help="The number of records that each input leads to, such as 2 or 1-3, in every output or in one topic. "
        "By default, the run measures it.",
    ),
    option(
        "--guarantee",
        section=Section.OUTPUT,
        needs=_OUTPUTS,
        type=click.Choice(["at-least-once", "at-most-once", "exactly-once"]),
        default="at-least-once",
        show_default=True,
        help="Whether an input may be missing from the output, and whether it may be repeated there.",
    ),
    option("--ordered", section=Section.OUTPUT, needs=_OUTPUTS, is_flag=True, help="The output must keep the order of each key's inputs."),
)


def outputs_of(values: Mapping[str, Any]) -> Outputs | None:
    """Returns the outputs that the options name, if any. Raises a usage error."""
    import attrs

    from jepsen_like.application.outputs.settings import Guarantee, Match, Outputs

    if not values["output_topic"] and not values["output_command"]:
        return None
    if values["input_topic"] in values["output_topic"]:
        raise click.UsageError("the output topic must differ from the input topic.")
    outputs = Outputs(
        topics=list(dict.fromkeys(values["output_topic"])),
        commands=list(dict.fromkeys(values["output_command"])),
        guarantee=Guarantee(values["guarantee"]),
        is_ordered=values["ordered"],
        match=Match(values["output_match"]) if values["output_match"] else None,
    )
    return attrs.evolve(outputs, counts=_counts(values["output_count"], outputs))


def _counts(texts: Sequence[str], outputs: Outputs) -> dict[str, Range]:
    """Returns the declared count of each output. A count without a topic applies to every output that has none of its own."""
    from jepsen_like.application.outputs.settings import Range

    declared: dict[str | None, Range] = {}
    for text in texts:
        match = _COUNT.fullmatch(text.strip())
        count = Range(int(match["least"]), int(match["most"] or match["least"])) if match else Range(0, 0)
        if match is None or not 1 <= count.least <= count.most <= MAX_COUNT:
            forms = f"Write a number from 1 to {MAX_COUNT} or a range such as 1-3, optionally after TOPIC=."
            raise click.UsageError(f"--output-count: {text[:200]!r} is not valid. {forms}")
        topic = match["topic"]
        if topic is not None and topic not in outputs.topics:
            raise click.UsageError(f"--output-count: {topic[:200]!r} is not one of the topics of --output-topic.")
        if declared.setdefault(topic, count) != count:
            raise click.UsageError(f"--output-count: {topic or 'every output'} has two different counts.")

    counts = dict.fromkeys(outputs.names, declared[None]) if None in declared else {}
    counts.update({topic: count for topic, count in declared.items() if topic is not None})
    return counts
