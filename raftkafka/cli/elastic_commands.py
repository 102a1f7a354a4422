"""`raftkafka cluster scale-out`, `scale-in`, `wipe`, `roll` and `secure`: commands that change a running cluster."""

from __future__ import annotations

import click

from raftkafka.cli.cluster_commands import name_option, node_option, repeatable
from raftkafka.cluster.elastic.reassignment import DEFAULT_THROTTLE

_throttle = click.option(
    "--throttle",
    "bytes_per_second",
    type=click.IntRange(min=1),
    default=DEFAULT_THROTTLE,
    show_default=True,
    help="The replication throttle, in bytes per second per broker.",
)


@click.command("scale-out")
@name_option
@click.option("--roles", default="broker", show_default=True, help="The roles of the new node: broker, or broker,controller.")
@_throttle
@repeatable
def scale_out(name: str, roles: str, bytes_per_second: int) -> None:
    """Add a node and give it a fair share of the replicas."""
    from raftkafka.cluster.elastic import commands

    commands.scale_out(name=name, roles=[role.strip() for role in roles.split(",")], bytes_per_second=bytes_per_second)


@click.command("scale-in")
@name_option
@node_option
@click.option("--keep-data", is_flag=True, help="Do not delete the node's files.")
@_throttle
@repeatable
def scale_in(name: str, node_id: int, keep_data: bool, bytes_per_second: int) -> None:
    """Move all replicas off a node and remove it."""
    from raftkafka.cluster.elastic import commands

    commands.scale_in(name=name, node_id=node_id, bytes_per_second=bytes_per_second, keep_data=keep_data)


@click.command("wipe")
@name_option
@node_option
@click.option("--kill", is_flag=True, help="Kill the node instead of shutting it down gracefully.")
@click.option("--force", is_flag=True, help="Proceed even if this loses data.")
@repeatable
def wipe(name: str, node_id: int, kill: bool, force: bool) -> None:
    """Stop a node and delete its data, as after a disk failure."""
    from raftkafka.cluster.elastic import commands

    commands.wipe(name=name, node_id=node_id, kill=kill, force=force)


@click.command("roll")
@name_option
@repeatable
def roll(name: str) -> None:
    """Restart the nodes one at a time (rolling restart).

    Each restart waits until all replicas are in sync.
    """
    from raftkafka.cluster.elastic import commands

    commands.roll(name=name)


@click.command("secure")
@name_option
@click.option("--only", is_flag=True, help="Stop accepting clients on the plaintext listeners. Use this after all clients have moved.")
@repeatable
def secure(name: str, only: bool) -> None:
    """Enable TLS and SASL without downtime.

    This adds secured listeners next to the plaintext ones. Move your clients to them, then run the command again with --only.
    """
    from raftkafka.cluster.elastic import commands

    commands.secure(name=name, only=only)
