"""The metrics of the metadata quorum and the controller: leadership, offsets, and election and commit latencies.

Apache Kafka appends a metadata record at least every half second, and a node reports the age of the last record as its lag. Here an idle
log does not grow, so the lag is the time since the node last heard from the active controller. In a healthy cluster that is at most one
heartbeat interval.
"""

from __future__ import annotations

from itertools import islice

from raftkafka.broker.components import Components
from raftkafka.broker.metrics.text import Chunks, average_and_maximum, counter, family, gauge, histogram
from raftkafka.raft.roles import Follower, Leader
from raftkafka.raft.status import role_name

REGISTRATIONS_PER_CHUNK = 500
"""Processing this many partitions takes about a millisecond."""

RAFT_PREFIXES = ("server_raft_metrics", "server_raftmetrics")
"""The prefix in the JMX exporter's examples, and the prefix in Strimzi's dashboard."""


def quorum_page(components: Components, now_ms: int) -> Chunks:
    """Yields the quorum metrics, which every node has."""
    for prefix in RAFT_PREFIXES:
        yield from _raft(components, now_ms, prefix)
    state, events = components.raft.state, components.counts.events
    image = components.services.image
    prefix = "server_metadataloader"
    yield from gauge(f"{prefix}_currentmetadataversion", "The feature level metadata.version.", image.features.get("metadata.version", 0))
    yield from gauge(f"{prefix}_currentcontrollerid", "The active controller; -1 when none is known.", _id(state.leader_id))
    loaded = events.counts["snapshot-installed"] + components.counts.started_from_snapshot
    yield from gauge(f"{prefix}_handleloadsnapshotcount", "How often the metadata was loaded from a snapshot.", loaded)
    size_bytes = len(state.snapshot.data) if state.snapshot is not None else 0
    yield from gauge("server_snapshotemitter_latestsnapshotgeneratedbytes", "Size of the latest metadata snapshot in bytes.", size_bytes)
    since_ms = components.counts.started_ms if events.snapshot_ms is None else events.snapshot_ms
    text = "Time in ms since this node wrote a metadata snapshot, or since startup if it has written none."
    yield from gauge("server_snapshotemitter_latestsnapshotgeneratedagems", text, now_ms - since_ms)


def _raft(components: Components, now_ms: int, prefix: str) -> Chunks:
    state = components.raft.state
    name, label = ("current_state_info", "state") if prefix == RAFT_PREFIXES[0] else ("current_state", "current_state")
    yield from family(f"kafka_{prefix}_{name}", "gauge", "The node's role in the quorum.", [(f'{{{label}="{role_name(state)}"}}', 1)])
    yield from gauge(f"{prefix}_current_leader", "The active controller; -1 when none is known.", _id(state.leader_id))
    yield from gauge(f"{prefix}_current_vote", "The node's vote in this epoch; -1 if it has not voted.", _id(state.voted_for))
    yield from gauge(f"{prefix}_current_epoch", "The epoch of the quorum.", state.epoch)
    yield from gauge(f"{prefix}_high_watermark", "High watermark of the metadata log.", state.high_watermark)
    yield from gauge(f"{prefix}_log_end_offset", "End offset of this node's metadata log.", state.log.end_offset)
    yield from gauge(f"{prefix}_log_end_epoch", "Epoch of the last entry in the metadata log.", state.log.last_epoch)
    yield from gauge(f"{prefix}_number_of_voters", "Voters in the metadata quorum.", len(state.voters))
    observers = sum(not replica.is_voter for replica in state.role.replicas.values()) if isinstance(state.role, Leader) else 0
    yield from gauge(f"{prefix}_number_of_observers", "Observers of the quorum; reported by the leader only.", observers)
    commits = components.counts.commits
    for name, text, counts in (
        ("commit_latency", "Recent time in ms from a metadata append to its commit, on the leader", commits.counts),
        (
            "election_latency",
            "Time in ms without a leader during this node's recent elections",
            components.counts.events.elections,
        ),
    ):
        times = components.counts.growth(f"{prefix}{name}", counts, now_ms).counts
        yield from average_and_maximum(f"{prefix}_{name}", text, times)
    entries = components.counts.growth(f"{prefix}entries", {"led": commits.led_count, "followed": commits.followed_count}, now_ms)
    yield from gauge(
        f"{prefix}_append_records_rate", "Metadata entries per second that this node committed as the leader.", entries.per_second("led")
    )
    yield from gauge(
        f"{prefix}_fetch_records_rate",
        "Metadata entries per second that were committed while this node followed.",
        entries.per_second("followed"),
    )


def _id(node_id: int | None) -> int:
    return -1 if node_id is None else node_id


def age_of_metadata_ms(components: Components, now_ms: int) -> int:
    """Returns the time since this node last heard from the active controller, or 0 on the active controller."""
    role, counts = components.raft.state.role, components.counts
    if isinstance(role, Leader):
        return 0
    if isinstance(role, Follower):
        return max(0, now_ms - role.contact_ms)
    lost_ms = counts.events.without_leader_since_ms
    return now_ms - (counts.started_ms if lost_ms is None else lost_ms)


def controller_page(components: Components, now_ms: int) -> Chunks:
    """Yields the controller's metrics: the state of the cluster, and the controller's own activity."""
    assert components.controller is not None
    image = components.services.image
    prefix = "controller_kafkacontroller"
    events = components.counts.events
    offline = not_preferred = total = 0
    registrations = image.topics.partitions()
    while some := list(islice(registrations, REGISTRATIONS_PER_CHUNK)):
        total += len(some)
        offline += sum(each.leader < 0 for _, each in some)
        not_preferred += sum(each.leader != each.replicas[0] for _, each in some)
        yield ""
    brokers = image.brokers.values()
    yield from gauge(f"{prefix}_activecontrollercount", "1 on the active controller.", int(components.controller.active))
    yield from gauge(f"{prefix}_activebrokercount", "Brokers that are not fenced.", sum(not each.fenced for each in brokers))
    yield from gauge(f"{prefix}_fencedbrokercount", "Registered brokers that are fenced.", sum(each.fenced for each in brokers))
    stopping = sum(each.in_controlled_shutdown and not each.fenced for each in brokers)
    yield from gauge(f"{prefix}_controlledshutdownbrokercount", "Brokers that are shutting down.", stopping)
    yield from gauge(f"{prefix}_globaltopiccount", "Topics in the cluster.", len(image.topics.by_id))
    yield from gauge(f"{prefix}_globalpartitioncount", "Partitions in the cluster.", total)
    yield from gauge(f"{prefix}_offlinepartitionscount", "Partitions without a leader.", offline)
    yield from gauge(f"{prefix}_preferredreplicaimbalancecount", "Partitions that are not led by their preferred leader.", not_preferred)
    yield from gauge(f"{prefix}_lastappliedrecordoffset", "Offset of the last metadata record that this controller applied.", image.offset)
    committed = components.raft.state.high_watermark - 1
    yield from gauge(f"{prefix}_lastcommittedrecordoffset", "Offset of the last committed metadata record.", committed)
    age_ms = age_of_metadata_ms(components, now_ms)
    yield from gauge(f"{prefix}_lastappliedrecordlagms", "Time in ms since last hearing from the active controller, or 0 on it.", age_ms)
    yield from gauge(
        f"{prefix}_newactivecontrollerscount", "Changes of the active controller that this node has seen.", events.new_controllers
    )
    yield from gauge(
        f"{prefix}_timedoutbrokerheartbeatcount", "Brokers that this controller fenced after a session timeout.", events.timed_out_brokers
    )
    text = "Unexpected errors while the controller handled a request or balanced the cluster."
    yield from gauge(f"{prefix}_metadataerrorcount", text, events.controller_failures)
    elections, prefix = components.controller.elections, "controller_controllerstats"
    yield from counter(f"{prefix}_uncleanleaderelections", "Unclean leader elections, which may lose records.", [("", elections.unclean)])
    text = "Leader elections from the eligible leader replicas (ELR)."
    yield from counter(f"{prefix}_electionfromeligibleleaderreplicas", text, [("", elections.from_eligible)])
    for name, text, times in (
        ("eventqueuetimems", "Recent time in ms that a request waited for the controller.", components.counts.controller_queue_times),
        (
            "eventqueueprocessingtimems",
            "Recent time in ms that the controller spent on a request.",
            components.counts.controller_processing_times,
        ),
    ):
        recent = components.counts.growth(name, times, now_ms).counts
        yield from histogram(f"controller_controllereventmanager_{name}", text, {"": recent}, {"": times.total()})
