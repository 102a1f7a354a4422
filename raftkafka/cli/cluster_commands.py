"""`raftkafka cluster ...`: the commands behind `make cluster`, `make kill` and similar targets."""

from __future__ import annotations

import contextlib
import functools
import os
import sys
from collections.abc import Callable
from typing import ParamSpec

import click

from raftkafka.base.advice import suggested_command
from raftkafka.cli.help_sections import SectionedGroup
from raftkafka.cli.interrupts import on_interrupt
from raftkafka.cli.setting_options import LIKE_KAFKA_HELP, racks_option, set_option
from raftkafka.cluster import commands as cluster
from raftkafka.cluster.hints import unusable
from raftkafka.cluster.layout import ClusterError
from raftkafka.tools.registry import CLUSTER_COMMANDS

P = ParamSpec("P")

WATCH_S = 1.0
_SHOW_CURSOR = b"\x1b[?25h\n"
"""A progress bar hides the cursor."""

SECTIONS = {
    "Start, inspect and stop": ("up", "status", "list", "down", "clean", "disposable"),
    "Inject faults and recover": ("kill", "stop", "start", "pause", "resume", "partition", "heal", "wipe", "inject", "recover-quorum"),
    "Change a running cluster": ("scale-out", "scale-in", "roll", "secure"),
}
KAFKA_CLUSTER = {"From Apache Kafka's kafka-cluster": dict(sorted(CLUSTER_COMMANDS.items()))}


def _node_ids(_context: click.Context, _parameter: click.Parameter, text: str) -> list[int]:
    """Parses a comma-separated list of node ids."""
    try:
        return sorted({int(part) for part in text.split(",") if part.strip()})
    except ValueError:
        raise click.BadParameter(f"{text!r} is not a list of node ids, such as 1 or 2,3.") from None


def reports_errors(command: Callable[P, None]) -> Callable[P, None]:
    """Decorates a command so that an expected failure prints one line to stderr and exits with code 1."""

    @functools.wraps(command)
    def run(*args: P.args, **kwargs: P.kwargs) -> None:
        try:
            command(*args, **kwargs)
        except ClusterError as error:
            click.echo(str(error), err=True)
            sys.exit(1)
        except BrokenPipeError:
            raise  # The reader of our output, such as `head`, has closed the pipe.
        except OSError as error:
            click.echo(unusable(error), err=True)
            sys.exit(1)
        except UnicodeEncodeError as error:
            click.echo(f"{error.object!a} cannot be encoded in this locale. Use a UTF-8 locale and folder name.", err=True)
            sys.exit(1)
        except (KeyboardInterrupt, BaseExceptionGroup) as error:  # Trio wraps an interrupt that arrives in a nursery.
            if isinstance(error, BaseExceptionGroup) and error.subgroup(KeyboardInterrupt) is None:
                raise
            click.echo(_interrupted(), err=True)
            sys.exit(1)

    return run


def repeatable(command: Callable[P, None]) -> Callable[P, None]:
    """Like `reports_errors`, for a command that continues where it was interrupted when it is run again.

    Such a command needs no cleanup, so Ctrl-C ends the process at once. An exception could print a traceback from an import or a finalizer,
    or wait for a thread.
    """

    def exit_now(*_: object) -> None:
        with contextlib.suppress(OSError, RuntimeError):
            sys.stdout.flush()
        with contextlib.suppress(OSError):
            os.write(1, _SHOW_CURSOR if os.isatty(1) else b"")
            os.write(2, f"{_interrupted()}\n".encode())
        os._exit(1)

    @functools.wraps(command)
    def run(*args: P.args, **kwargs: P.kwargs) -> None:
        with on_interrupt(exit_now):
            reports_errors(command)(*args, **kwargs)

    return run


def _interrupted() -> str:
    return f"interrupted. Nodes and reassignments keep running. Run the command again to finish, or `{suggested_command('cluster-down')}`."


name_option = click.option("--name", default="dev", show_default=True, help="The name of the local cluster.")
node_option = click.option("--node", "node_id", type=int, required=True, help="The id of the node.")


@click.group("cluster", cls=SectionedGroup, sections=SECTIONS, external=KAFKA_CLUSTER)
def cluster_group() -> None:
    """Run a local cluster and inject faults into it.

    Each node is a process on this machine. The commands from Apache Kafka's kafka-cluster work with any cluster.
    """


@cluster_group.command("up")
@name_option
@click.option("--nodes", "node_count", type=int, help="The number of nodes. Default: 3, or the size of the existing cluster.")
@click.option("--port", "first_port", type=int, help="The port of the first node. Default: 9092, or the port of the existing cluster.")
@click.option("--console/--no-console", "with_console", default=True, help="Also start the web console (the default).")
@click.option(
    "--advertise",
    "advertised_host",
    metavar="HOST",
    help="Also serve clients in containers and on other machines, under this host name or address. Pass '' to undo this.",
)
@click.option("--secure", "secured", is_flag=True, help="Create a secured cluster, which requires TLS and SASL authentication.")
@click.option("--like-kafka/--no-like-kafka", default=None, help=LIKE_KAFKA_HELP)
@racks_option
@set_option
@repeatable
def up(
    name: str,
    node_count: int | None,
    first_port: int | None,
    with_console: bool,
    advertised_host: str | None,
    secured: bool,
    like_kafka: bool | None,
    racks: str | None,
    settings: dict[str, str],
) -> None:
    """Start a cluster and wait until every broker is unfenced.

    The cluster keeps --like-kafka, --racks and --set for later starts. Stop it before you change them.
    """
    cluster.up(
        name=name,
        node_count=node_count,
        first_port=first_port,
        with_console=with_console,
        advertised_host=advertised_host,
        secured=secured,
        like_kafka=like_kafka,
        racks=racks,
        settings=settings,
    )


@cluster_group.command("status")
@name_option
@click.option("--json", "as_json", is_flag=True, help="Print JSON. With --watch, print one line per refresh.")
@click.option(
    "--watch",
    "watch_s",
    type=click.FloatRange(min=0.2),
    is_flag=False,
    flag_value=WATCH_S,
    metavar="[SECONDS]",
    help="Refresh the output until Ctrl-C.",
)
@click.option("--all", "everything", is_flag=True, help="List every partition, including those of internal topics.")
@reports_errors
def status(name: str, as_json: bool, watch_s: float | None, everything: bool) -> None:
    """Show the nodes, the quorum, leaders and ISRs.

    The exit code is 1 if no node reaches an active controller.
    """
    if not cluster.status(name=name, as_json=as_json, watch_s=watch_s, everything=everything):
        sys.exit(1)


@cluster_group.command("list")
@click.option("--json", "as_json", is_flag=True, help="Print JSON.")
@repeatable
def list_all(as_json: bool) -> None:
    """List all your clusters on this machine, in any directory."""
    cluster.list_all(as_json=as_json)


@cluster_group.command("down")
@name_option
@repeatable
def down(name: str) -> None:
    """Shut down all nodes gracefully and keep their data."""
    cluster.down(name=name)


@cluster_group.command("clean")
@name_option
@repeatable
def clean(name: str) -> None:
    """Stop the cluster and delete its data."""
    cluster.clean(name=name)


@cluster_group.command("kill")
@name_option
@node_option
@repeatable
def kill(name: str, node_id: int) -> None:
    """Crash a node (SIGKILL)."""
    cluster.kill(name=name, node_id=node_id)


@cluster_group.command("pause")
@name_option
@node_option
@repeatable
def pause(name: str, node_id: int) -> None:
    """Pause a node (SIGSTOP)."""
    cluster.pause(name=name, node_id=node_id)


@cluster_group.command("resume")
@name_option
@node_option
@repeatable
def resume(name: str, node_id: int) -> None:
    """Resume a paused node (SIGCONT)."""
    cluster.resume(name=name, node_id=node_id)


@cluster_group.command("start")
@name_option
@node_option
@repeatable
def start(name: str, node_id: int) -> None:
    """Start a node that was stopped or killed."""
    cluster.start(name=name, node_id=node_id)


@cluster_group.command("stop")
@name_option
@node_option
@repeatable
def stop(name: str, node_id: int) -> None:
    """Shut down a node gracefully (SIGTERM)."""
    cluster.stop(name=name, node_id=node_id)


@cluster_group.command("partition")
@name_option
@click.option("--from", "from_ids", callback=_node_ids, required=True, help="The nodes to isolate, such as 1 or 1,2.")
@click.option("--to", "to_ids", callback=_node_ids, default="", help="The nodes to isolate them from. Default: all other nodes.")
@click.option("--one-way", is_flag=True, help="Affect only the traffic from the --from nodes to the --to nodes.")
@click.option(
    "--delay",
    "delay_ms",
    type=click.IntRange(1, 60_000),
    metavar="MS",
    help="Delay the traffic by this many milliseconds instead of dropping it.",
)
@repeatable
def partition(name: str, from_ids: list[int], to_ids: list[int], one_way: bool, delay_ms: int | None) -> None:
    """Create a network partition, or delay traffic between nodes."""
    cluster.partition(name=name, from_ids=from_ids, to_ids=to_ids, one_way=one_way, delay_ms=delay_ms or 0)


@cluster_group.command("recover-quorum")
@name_option
@repeatable
def recover_quorum(name: str) -> None:
    """Restart a quorum that has lost metadata.

    The voters continue with the best log that one of them can read. `raftkafka cluster status` says what that loses.
    """
    from raftkafka.cluster.damage.quorum_recovery import recover_cluster

    recover_cluster(name=name)


@cluster_group.command("heal")
@name_option
@click.option("--skip-topics", is_flag=True, help="Leave the replicas and configs of topics for a later heal.")
@repeatable
def heal(name: str, skip_topics: bool) -> None:
    """Undo network partitions and all injected faults."""
    cluster.heal(name=name, skips_topics=skip_topics)
