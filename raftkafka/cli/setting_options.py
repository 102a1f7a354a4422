"""The options `--like-kafka`, `--racks` and `--set`, for every command that starts a cluster."""

from __future__ import annotations

from collections.abc import Sequence

import click

from raftkafka.cli.chaos_sections import Section, option
from raftkafka.cluster.options.repeated_options import warn

LIKE_KAFKA_HELP = "Use Apache Kafka's timeouts and behaviour in failures. For example, replacing a crashed leader takes about 9 s."


def _pairs(_context: click.Context, _parameter: click.Parameter, texts: Sequence[str]) -> dict[str, str]:
    """Parses `key=value` pairs. A later value of a key replaces an earlier one, with a warning."""
    pairs: dict[str, str] = {}
    for text in texts:
        key, equals, value = text.partition("=")
        if not equals or not key.strip():
            raise click.BadParameter(f"{text!r} is not a key=value pair, such as retention.ms=60000.")
        if pairs.get(key.strip(), value.strip()) != value.strip():
            warn(f"--set has several values for {key.strip()!r}. Only the last one is used.")
        pairs[key.strip()] = value.strip()
    return pairs


like_kafka_option = option("--like-kafka", section=Section.OWN_CLUSTER, is_flag=True, help=LIKE_KAFKA_HELP)
racks_option = click.option(
    "--racks",
    metavar="A,B,...",
    help="Put the nodes into these racks in turn. A consumer with client.rack then fetches from a replica in its rack.",
)
set_option = option(
    "--set",
    "settings",
    section=Section.OWN_CLUSTER,
    metavar="KEY=VALUE",
    multiple=True,
    callback=_pairs,
    help="Set a broker config on all nodes, or the default of a topic config. Repeat the option for more keys.",
)
