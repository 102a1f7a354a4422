"""The click command group of `raftkafka`. Each command imports its implementation only when it runs."""

from __future__ import annotations

import os
import signal
import sys
from importlib import metadata
from pathlib import Path

import click

from raftkafka.cli.balance_command import balance
from raftkafka.cli.chaos_commands import chaos, chaos_merge, check
from raftkafka.cli.cluster_commands import cluster_group, repeatable
from raftkafka.cli.console_command import console
from raftkafka.cli.elastic_commands import roll, scale_in, scale_out, secure, wipe
from raftkafka.cli.fault_commands import disposable, inject
from raftkafka.cli.generate_commands import generate
from raftkafka.cli.help_sections import SectionedGroup
from raftkafka.cli.lab_commands import lab_group
from raftkafka.cli.rules import rules
from raftkafka.cli.simulator.commands import profiles, sim, sim_coverage, sim_many, sim_search, sim_shrink, sim_speed
from raftkafka.cli.teaching_commands import learn, site
from raftkafka.cluster.options.output_files import writable_file
from raftkafka.tools.registry import TOOLS

CONTEXT = {"help_option_names": ["-h", "--help"]}

SECTIONS = {
    "Run a cluster": ("cluster", "broker", "console", "balance", "recover-quorum"),
    "Learn": ("learn", "lab", "rules", "site"),
    "Simulate": ("sim", "sim-many", "sim-search", "sim-shrink", "sim-coverage", "sim-speed", "profiles"),
    "Test and measure": ("chaos", "chaos-merge", "check", "bench"),
    "Configure and integrate": ("config", "apis", "generate"),
}
KAFKA_TOOLS = {
    "Kafka tools (raftkafka TOOL --help, or bin/kafka-TOOL.sh)": {name: tool.summary for name, tool in TOOLS.items() if name != "cluster"}
}
"""`raftkafka cluster --help` lists the commands of kafka-cluster."""


@click.group(cls=SectionedGroup, sections=SECTIONS, external=KAFKA_TOOLS, context_settings=CONTEXT)
@click.version_option(metadata.version("raftkafka"), prog_name="raftkafka")
def commands() -> None:
    """A Kafka-compatible broker cluster with an embedded Raft quorum.

    \b
    Examples:
      raftkafka cluster up                start three nodes on this machine
      raftkafka broker server.properties  run one node in the foreground
      raftkafka topics --bootstrap-server localhost:9092 --list
      raftkafka balance                   show broker load and planned moves
      raftkafka sim --seed 7              run a deterministic simulation
    """


@commands.command("broker", context_settings={"ignore_unknown_options": True, "help_option_names": []})
@click.argument("arguments", nargs=-1, type=click.UNPROCESSED)
def broker(arguments: tuple[str, ...]) -> None:
    """Run one node from a server.properties file."""
    from raftkafka.cli.broker import run_broker_command

    sys.exit(run_broker_command(arguments))


@commands.command("recover-quorum")
@click.argument("directories", nargs=-1, required=True, type=click.Path(exists=True, file_okay=False, path_type=Path))
@click.option("--execute", is_flag=True, help="Accept the loss and change the files. Without it, the command only reports.")
@repeatable
def recover_quorum(directories: tuple[Path, ...], execute: bool) -> None:
    """Recover the metadata logs of stopped controllers.

    DIRECTORIES are the metadata.log.dir of each controller that you still have. The damaged ones get the best log that is readable in any
    of them, and count as voters again. For a cluster of `raftkafka cluster up`, use `raftkafka cluster recover-quorum`.
    """
    from raftkafka.cli.quorum_recovery import recover_directories

    recover_directories(directories, execute=execute)


@commands.command("bench")
@click.option("--quick", is_flag=True, help="Run a short smoke test, whose numbers are not reliable.")
@click.option(
    "--leaders", "only_leaders", is_flag=True, help="Measure only leader changes: pauses, restarts, skewed load, and a returning broker."
)
@click.option("--output", type=click.Path(path_type=Path), callback=writable_file, help="Also write the table to this file.")
@click.option(
    "--transactions",
    "only_transactions",
    is_flag=True,
    help="Measure only transactions: throughput, and the delay until consumers see them.",
)
@click.option("--groups", "only_groups", is_flag=True, help="Measure only rebalance times when a consumer joins or crashes.")
@click.option("--crowds", "only_crowds", is_flag=True, help="Measure only producer latency while hundreds of group members start at once.")
@click.option("--load", "only_load", is_flag=True, help="Measure only startup, idle CPU time, and producing and consuming.")
@click.option("--tls", "only_tls", is_flag=True, help="Measure only the overhead of TLS.")
@click.option("--churn", "only_churn", is_flag=True, help="Measure only memory while topics, groups and producers come and go.")
@click.option("--against", metavar="COMMIT", help="Also measure this commit of raftkafka. This needs a git clone.")
@click.option("--rounds", type=click.IntRange(1, 100), help="How often each measurement is repeated. Default: 3.")
def bench(quick: bool, output: Path | None, against: str | None, rounds: int | None, **only: bool) -> None:
    """Benchmark raftkafka against Apache Kafka.

    The full benchmark runs on this machine and takes over an hour. The comparison needs Java and Maven.
    """
    from raftkafka.cluster.bench.run import main

    signal.signal(signal.SIGTERM, signal.default_int_handler)  # SIGTERM acts like Ctrl-C, so that no broker is left running.
    parts = [part.removeprefix("only_") for part, wanted in only.items() if wanted]
    sys.exit(main(quick=quick, output=output, only=parts, against=against, rounds=rounds))


@commands.command("apis")
def apis() -> None:
    """List the supported Kafka APIs and their versions.

    The output is the Markdown table of the protocol reference, which also says what is not implemented.
    """
    from raftkafka.broker.handlers.support_table import support_table

    click.echo(support_table())


@commands.group("config", cls=SectionedGroup)
def config_group() -> None:
    """List config keys and validate properties files."""


@config_group.command("keys")
@click.option("--topic", is_flag=True, help="List topic configs instead of broker configs.")
@click.option("--effective", "--acting", is_flag=True, help="List only the broker configs that have an effect in raftkafka.")
@click.argument("containing", default="")
def config_keys(topic: bool, effective: bool, containing: str) -> None:
    """List config keys with their types and defaults.

    With CONTAINING, list only the keys that contain this text. The last column shows the allowed values.
    """
    from raftkafka.broker.config.broker_config import EFFECTIVE_KEYS
    from raftkafka.metadata.config_defs import BROKER_DEFS, TOPIC_DEFS

    for name, definition in sorted((TOPIC_DEFS if topic else BROKER_DEFS).items()):
        if containing in name and not definition.internal and (topic or not effective or name in EFFECTIVE_KEYS):
            default = "(none)" if definition.default is None else definition.default
            click.echo("\t".join((name, definition.type.name.lower(), default, definition.allowed)).rstrip())


@config_group.command("check")
@click.argument("path", type=click.Path())
@click.option("--override", "overrides", multiple=True, metavar="KEY=VALUE", help="Override a config, as for `raftkafka broker`.")
def config_check(path: str, overrides: tuple[str, ...]) -> None:
    """Validate a properties file without starting a node.

    The KAFKA_... environment variables are validated too.
    """
    from raftkafka.broker.config.loader import ConfigError, load_config

    try:
        config = load_config(path, overrides=overrides, environ=os.environ)
    except ConfigError as error:
        click.echo(str(error), err=True)
        sys.exit(1)
    for notice in config.notices:
        click.echo(notice, err=True)
    click.echo(f"{path}: node {config.node_id}, {'+'.join(config.process_roles)}: valid.")


commands.add_command(balance)
commands.add_command(chaos)
commands.add_command(chaos_merge)
commands.add_command(check)
commands.add_command(console)
commands.add_command(generate)
commands.add_command(lab_group)
commands.add_command(learn)
commands.add_command(profiles)
commands.add_command(sim)
commands.add_command(sim_coverage)
commands.add_command(sim_many)
commands.add_command(sim_search)
commands.add_command(sim_shrink)
commands.add_command(sim_speed)
for elastic in (scale_out, scale_in, wipe, roll, secure):
    cluster_group.add_command(elastic)
cluster_group.add_command(inject)
cluster_group.add_command(disposable)
commands.add_command(cluster_group)
commands.add_command(rules)
commands.add_command(site)
