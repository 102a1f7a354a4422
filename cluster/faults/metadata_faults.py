"""The faults after which a client's metadata is wrong: a broker responds with outdated or incomplete metadata, or has another address.

A client requests metadata only now and then, and from any broker. So these faults reset the clients' connections, after which a client
requests it, and the other brokers close the connection of a Metadata request, after which the client tries the next broker.
"""

from __future__ import annotations

import random
import time
from collections.abc import Iterable, Mapping

import attrs

from raftkafka.cluster.faults.active_fault import ACTIONS, ActiveFault
from raftkafka.cluster.faults.conditions import CLIENTS, Conditions, ResponseRule
from raftkafka.cluster.faults.network_faults import counter_file, extra_rule_id, response_rule
from raftkafka.cluster.faults.partition_changes import (
    choose_successors,
    claim,
    elect,
    followed_partitions,
    holds_for_all,
    partitions_text,
    record_replicas,
)
from raftkafka.cluster.faults.process_faults import shut_down
from raftkafka.cluster.faults.targets import Target, nodes_text
from raftkafka.cluster.layout import ClusterError
from raftkafka.cluster.network.ports import may_choose
from raftkafka.cluster.process_control.processes import effective_settings, listener_addresses, require_started
from raftkafka.faults import links
from raftkafka.faults.kinds import Needs
from raftkafka.faults.parser import target_of
from raftkafka.protocol.api_keys import ApiKey

_OTHER_PORTS = range(22_200, 23_000)
"""Few clusters have any of these ports, so the fault rarely takes that of a stopped node."""
_STEERING = "; reset the clients' connections, and drop their Metadata requests to other nodes"
_METADATA_KINDS = ("stale-metadata", "incomplete-metadata")
_LISTENER_KEYS = ("listeners", "advertised.listeners")


@ACTIONS.register("stale-metadata")
def stale_metadata(fault: ActiveFault) -> None:
    """Gives new leaders to the partitions that the target follows. The target learns of that only when the fault ends."""
    target = _metadata_target(fault)
    target = claim(fault, target, followed_partitions(fault, target.nodes))
    successors = choose_successors(fault, target.partitions, among=fault.others(target.nodes))
    fault.announce(
        f"elect new leaders of {partitions_text(list(successors))}, while {nodes_text(target.nodes)} names the old ones{_STEERING}", target
    )
    record_replicas(fault, target.partitions)
    states = [(each.topic, each.partition, each.leader_id, each.leader_epoch, each.replicas, each.isr) for each in target.partitions]
    rule = _metadata_rule(fault, target.nodes, stale_partitions=states)
    # The election makes every client request metadata, even one that does not after a reset.
    fault.hold(Conditions(rules=_steering_rules(fault, target, rule)))
    elect(fault, target.partitions, successors)
    fault.cancelled.wait(fault.amount / 1000)
    # The clients then find the new leaders, so that the next outdated response would take them backwards.
    fault.hold(Conditions(rules={fault.record.number: rule}))
    if not fault.cancelled.wait(fault.amount / 1000):
        _direct_clients_to_target(fault, target, rule)


@ACTIONS.register("incomplete-metadata")
def incomplete_metadata(fault: ActiveFault) -> None:
    """Hides the topic that the option names, or else all topics but the internal ones. No leader changes."""
    target = _metadata_target(fault)
    named = fault.spec.requests.topic
    existing = {each.topic for each in fault.view().partitions}
    topics = sorted(topic for topic in existing if (topic == named if named else not topic.startswith("__")))
    if not topics:
        raise ClusterError(f"there is no topic {named}." if named else "there is no topic.")
    subject = f"topic {topics[0]}" if len(topics) == 1 else f"{len(topics)} topics"
    fault.announce(f"omit {subject} from the metadata of {nodes_text(target.nodes)}{_STEERING}", target)
    _direct_clients_to_target(fault, target, _metadata_rule(fault, target.nodes, hidden_topics=topics))


def _metadata_target(fault: ActiveFault) -> Target:
    """Resolves the target. Two such faults would leave no broker that responds, because each drops the requests of the other's target."""
    if any(other.spec.kind in _METADATA_KINDS and other.conditions.rules for other in fault.other_faults()):
        raise ClusterError("another fault of the metadata is active.")
    target = fault.target()
    fault.record.resolved = (attrs.evolve(fault.spec, target=target_of(target.nodes)),)
    return target


def _metadata_rule(fault: ActiveFault, node_ids: Iterable[int], **effect: object) -> ResponseRule:
    return response_rule(fault, node_ids, api_key=int(ApiKey.METADATA), **effect)


def _steering_rules(fault: ActiveFault, target: Target, rule: ResponseRule) -> dict[int, ResponseRule]:
    """Returns the target's rule, and the one that drops the Metadata requests to the other nodes.

    That rule resets the connection. A healthy broker closes a new connection in an orderly way only if it requires SASL, and franz-go
    therefore takes that for a configuration error and gives up.
    """
    drop = _metadata_rule(fault, fault.others(target.nodes), lost=True, resets=True, tally=f"{counter_file(fault)}-dropped")
    return {fault.record.number: rule, extra_rule_id(fault, 1): drop}


def _direct_clients_to_target(fault: ActiveFault, target: Target, rule: ResponseRule) -> None:
    """Makes the clients request their metadata from the target, until the fault ends."""
    rules = _steering_rules(fault, target, rule)
    fault.hold(Conditions(rules=rules))
    # The entry outlasts the fault, because a node may reload its file only after a short fault has ended.
    fault.lasting = Conditions(resets=dict.fromkeys(links.one_way(fault.nodes.node_ids, [CLIENTS]), time.time_ns() // 1000))
    fault.hold(attrs.evolve(fault.lasting, rules=rules))
    fault.wait()
    if not counter_file(fault).exists():
        fault.record.shortfall = f"no client requested metadata from {nodes_text(target.nodes)}"


@ACTIONS.register("change-port")
def change_port(fault: ActiveFault) -> None:
    """The broker leads its partitions again at the new address, or else the clients would have no reason to connect to it."""
    if len(fault.nodes.node_ids) < 3:
        raise ClusterError("change-port needs three nodes, so that a controller is active while one of them is down.")
    target = fault.target()
    if len(target.nodes) > 1:
        raise ClusterError(f"change-port moves one node, but the target is {target.text}.")
    (node_id,) = target.nodes
    if any(other.spec.kind == fault.spec.kind and other.record.began_s for other in fault.other_faults()):
        raise ClusterError("another broker is changing its port.")
    led = [each for each in fault.view().partitions if each.leader_id == node_id]
    if led:
        led = list(claim(fault, target, led).partitions)
    new_ports = _reserve_new_ports(fault, node_id)
    moves = ", ".join(f"{new_port} instead of {old_port}" for old_port, new_port in new_ports.items())
    fault.announce(f"restart {target.text}, on port {moves}" if target.partitions else f"restart {target.text} on port {moves}", target)
    record_replicas(fault, led)
    moved = Conditions(moved_listeners={node_id: _listener_settings(fault, node_id, new_ports)})
    rules = _held_metadata_rules(fault)
    fault.hold(Conditions(down=frozenset([node_id]), rules=rules))
    fault.nodes.stop([node_id])
    try:
        fault.hold(attrs.evolve(moved, rules=rules))
        fault.wait_until(lambda: _has_returned(fault, node_id), what=f"node {node_id} to return")
        fault.hold(moved)
        if led:
            ids = [each.id for each in led]
            fault.wait_until(lambda: holds_for_all(fault, ids, lambda now: node_id in now.isr), what=f"node {node_id} to catch up")
            elect(fault, led, dict.fromkeys(ids, node_id))
        fault.wait()
    finally:
        shut_down(fault, [node_id])


def _held_metadata_rules(fault: ActiveFault) -> dict[int, ResponseRule]:
    """Returns the rule that holds back Metadata requests. A client that saw the broker's absence would forget its old address."""
    if Needs.CONTROL_SOCKET not in fault.nodes.supports:
        return {}
    return {fault.record.number: _metadata_rule(fault, fault.nodes.node_ids, parks=True)}


def _has_returned(fault: ActiveFault, node_id: int) -> bool:
    """Returns whether a starting node is unfenced. Raises `ClusterError` with the end of its log if it has exited."""
    require_started([fault.nodes.node(node_id)])
    try:
        return fault.view().all_unfenced([node_id])
    except ClusterError:
        return False


def _reserve_new_ports(fault: ActiveFault, node_id: int) -> dict[int, int]:
    """Returns the new port for each old one. Only the listeners that are advertised with their own port move, as a proxy would not follow.

    If the cluster has listeners for the application under test, only those move.
    """
    node = fault.nodes.node(node_id)
    settings = effective_settings(node)
    hosts = {port: host for host, port in listener_addresses(node)}
    own_ports = {port for each in fault.nodes.layout.nodes for _, port in listener_addresses(each)}
    shuffled = random.SystemRandom().sample(_OTHER_PORTS, len(_OTHER_PORTS))
    candidates = (port for port in shuffled if may_choose(port) and port not in own_ports)
    new_ports = {}
    for listener in settings.get("advertised.listeners", settings["listeners"]).split(","):
        name = listener.strip().partition("://")[0]
        old_port = int(listener.rpartition(":")[2])
        is_tested = not fault.nodes.tested_listeners or name in fault.nodes.tested_listeners
        if is_tested and old_port in hosts and old_port != node.controller_port:
            new_port = next((port for port in candidates if fault.nodes.ports.take(port, host=hosts[old_port])), None)
            if new_port is None:
                raise ClusterError(f"there is no free port for node {node_id}.")
            new_ports[old_port] = new_port
    if not new_ports:
        raise ClusterError(f"node {node_id} advertises no port on which it listens.")
    return new_ports


def _listener_settings(fault: ActiveFault, node_id: int, new_ports: Mapping[int, int]) -> dict[str, str]:
    def moved(listener: str) -> str:
        address, _, port = listener.strip().rpartition(":")
        return f"{address}:{new_ports.get(int(port), port)}"

    settings = effective_settings(fault.nodes.node(node_id))
    return {key: ",".join(map(moved, settings[key].split(","))) for key in _LISTENER_KEYS if key in settings}
