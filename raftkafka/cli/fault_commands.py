"""`raftkafka cluster inject` and `raftkafka cluster disposable`."""

from __future__ import annotations

import os

import click

from raftkafka.cli.cluster_commands import name_option, reports_errors
from raftkafka.cli.fault_options import fault_list, plan_text, print_notices
from raftkafka.cli.setting_options import like_kafka_option, racks_option, set_option
from raftkafka.cluster.folder.repair import current_layout
from raftkafka.cluster.layout import DEFAULT_NODES, MAX_NODES

DEFAULT_TIME_S = 5.0
MAX_TIME_S = 86_400.0


@click.command("inject", context_settings={"ignore_unknown_options": True})  # A negative amount looks like an option.
@name_option
@click.argument("words", metavar="FAULT|SCENARIO", nargs=-1)
@click.option("--time", "time_s", type=click.FloatRange(0, MAX_TIME_S), help="How long the fault lasts, in seconds. Default: 5.")
@click.option("--plan", "plan_file", metavar="FILE", help="Inject the faults in this plan file instead.")
@click.option("--seed", type=int, help="The seed of the random choices, such as which leader to crash.")
@click.option("--list", "list_faults", is_flag=True, help="List the faults, their targets and the scenarios, and exit.")
@reports_errors
def inject(name: str, words: tuple[str, ...], time_s: float | None, plan_file: str | None, seed: int | None, list_faults: bool) -> None:
    """Inject a fault or a scenario, remove it, and wait for recovery.

    \b
    Examples:
      raftkafka cluster inject kill leader:orders:0
      raftkafka cluster inject stall controller 300 ms --time 20
      raftkafka cluster inject zone-outage
    """
    import math
    import secrets

    from raftkafka.cluster.faults import command
    from raftkafka.cluster.faults.plans import Step, plan_for_running_cluster, scenario_plan
    from raftkafka.cluster.faults.scenarios import SCENARIOS
    from raftkafka.faults.kinds import KINDS, InvalidFault
    from raftkafka.faults.parser import parse_fault

    if list_faults:
        click.echo(fault_list())
        return
    text, seed = " ".join(words).strip(), secrets.randbits(32) if seed is None else seed
    is_scenario = text in SCENARIOS and text not in KINDS
    if bool(text) == (plan_file is not None):
        raise click.UsageError("name one fault or scenario, or pass --plan. --list shows the names.")
    if time_s is not None and (is_scenario or plan_file is not None or math.isnan(time_s)):
        raise click.UsageError("--time is the duration of a single fault, in seconds. A scenario or a plan has its own times.")
    layout = current_layout(name, connects=True)
    try:
        if plan_file is not None:
            plan = plan_for_running_cluster(plan_text(plan_file), layout.nodes, seed=seed)
            print_notices(plan_file, plan.notices)
            steps = plan.steps
        elif is_scenario:
            steps = scenario_plan(text, seed=seed, failover_s=command.failover_s(layout))
        else:
            fault = parse_fault(text, node_ids=[node.node_id for node in layout.nodes])
            print_notices(fault.kind, fault.notices)
            steps = (Step(at_s=0, duration_s=DEFAULT_TIME_S if time_s is None else time_s, fault=fault, seed=seed, lane=0),)
        command.inject(layout, steps, say=click.echo)
    except InvalidFault as error:
        raise click.UsageError(str(error) if plan_file is None else f"{plan_file}: {error}") from None


@click.command("disposable")
@click.option("--api", "with_api", is_flag=True, help="Serve the HTTP API for topics and faults on 127.0.0.1, and print its URL and token.")
@click.option("--nodes", type=click.IntRange(1, MAX_NODES), default=DEFAULT_NODES, show_default=True, help="The number of nodes.")
@click.option("--secure", is_flag=True, help="Require TLS and SASL authentication.")
@click.option("--record", is_flag=True, help="Record a trace, which the API returns as a web page.")
@like_kafka_option
@racks_option
@set_option
@click.option("--parent-pid", type=click.IntRange(1, (1 << 31) - 1), help="Exit with this process instead of the parent.")
@reports_errors
def disposable(
    with_api: bool,
    nodes: int,
    secure: bool,
    record: bool,
    like_kafka: bool,
    racks: str | None,
    settings: dict[str, str],
    parent_pid: int | None,
) -> None:
    """Start a temporary cluster for tests in any language.

    It uses free ports, and prints its addresses as one line of JSON when it is ready. The cluster is deleted when the parent process
    exits, or on SIGTERM or Ctrl-C.
    """
    parent_pid = parent_pid or os.getppid() or os.getpid()  # The first process of a container has no parent.
    from raftkafka.testing.cluster import Cluster
    from raftkafka.testing.http_api.disposable import run_disposable

    cluster = Cluster(
        nodes=nodes, settings=settings, secure=secure, record=record, like_kafka=like_kafka, racks=() if racks is None else racks
    )
    run_disposable(cluster, with_api=with_api, parent_pid=parent_pid, output=click.echo)
