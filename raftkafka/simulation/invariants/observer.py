"""Runs the invariant checkers. Whenever a node has processed an event, they check the state that changed.

    Invariants(world) ── each machine ── a process ── RaftChecker, ReplicaChecker ──▶ raft.py, replicas.py
                      │                            └─ ResponseChecker ──▶ responses.py
                      └─ the latest metadata ── MetadataChecker ──▶ metadata.py

Invariants
- Checking never modifies a node and uses no random numbers.
- If nothing has changed, checking costs only a few integer comparisons per replica.
"""

from __future__ import annotations

import attrs

from raftkafka.base.ids import NodeId, PartitionKey
from raftkafka.base.observed import ObservedEvent
from raftkafka.broker.node import BrokerNode
from raftkafka.broker.services import Services
from raftkafka.config.broker import BrokerSettings
from raftkafka.metadata.image import MetadataImage
from raftkafka.simulation.cluster_queries import machine_of
from raftkafka.simulation.invariants.balance_checker import BalanceChecker
from raftkafka.simulation.invariants.client_checker import ClientChecker
from raftkafka.simulation.invariants.groups import stale_commits_rejected
from raftkafka.simulation.invariants.load_checker import LoadChecker
from raftkafka.simulation.invariants.memory import ClusterMemory, ProcessMemory, RaftMemory
from raftkafka.simulation.invariants.metadata_checker import MetadataChecker
from raftkafka.simulation.invariants.producer_checker import ProducerChecker
from raftkafka.simulation.invariants.raft_checker import RaftChecker
from raftkafka.simulation.invariants.replica_checker import ContentCheckers, ReplicaChecker
from raftkafka.simulation.invariants.replicas import logs_survive_crashes
from raftkafka.simulation.invariants.response_checker import ResponseChecker
from raftkafka.simulation.invariants.share_checker import ShareMemberChecker
from raftkafka.simulation.invariants.transaction_checker import TransactionChecker
from raftkafka.simulation.machine import Machine, SimProcess
from raftkafka.simulation.workload.clients import Clients
from raftkafka.simulation.workload.metadata_cache import partition_named
from raftkafka.simulation.world import World
from raftkafka.storage.bounds_file import BOUNDS_FILE

MIN_VOTERS = 3
"""A smaller quorum elects no leader while one voter is rejoining."""


@attrs.define(eq=False, kw_only=True)
class _CheckedProcess:
    """An observed process and its checkers."""

    process: SimProcess
    node: BrokerNode
    services: Services
    raft: RaftChecker
    replicas: ReplicaChecker
    loads: LoadChecker
    responses: ResponseChecker
    image: MetadataImage | None = None
    ended: bool = False


class Invariants:
    """Checks all invariants from the start of a run. The constructor registers it in `World.machine_checks`."""

    def __init__(self, world: World) -> None:
        voters = tuple((NodeId(number), None) for number in range(1, world.settings.node_count + 1))
        self.memory = ClusterMemory(raft=RaftMemory(voters), image=MetadataImage(cluster_id=""))
        self._seen: dict[str, _CheckedProcess] = {}
        self._losses: dict[str, int] = {}
        self._losses_at_start: dict[str, int] = {}
        self._left_log_bounds: dict[str, bool] = {}
        """Whether the last process of each machine left its `log-bounds` files. A full disk prevents that."""
        self._metadata: MetadataChecker | None = None
        transactions = TransactionChecker()
        self._contents = ContentCheckers(transactions=transactions, producers=ProducerChecker(transactions.bumps_epoch_per_transaction))
        self.balance = BalanceChecker(world)
        self._world = world
        world.machine_checks.append(self.check)
        world.trace.listeners.append(self._check_event)
        world.damage.has_intact_peer = self._has_intact_peer
        world.damage.quorum_survives = self._quorum_survives_damage
        world.damage.on_change = self._damage_changed

    def listen(self, clients: Clients) -> None:
        """Starts the checks that need to know what a client intended or knew when it sent a request."""
        recording = clients.recording
        checker = ClientChecker(self.memory, self._contents.groups)
        self._contents.transactions.listen(recording.transactions)
        recording.on_operation = checker.check_operation
        recording.on_latest_offset = checker.check_end_offset
        recording.on_offset_commit = stale_commits_rejected
        recording.ends_known = checker.ends_known
        recording.on_deletion = checker.record_deletion
        recording.is_batch_deleted = checker.is_batch_deleted
        recording.committed_epoch = checker.committed_epoch
        recording.on_commit_request = checker.on_commit_request
        recording.commits_known = checker.commits_known
        recording.on_offset_fetch = checker.check_fetched_offsets
        if clients.shares is not None:
            clients.shares.deliveries.listener = ShareMemberChecker(checker, self._contents.shares)
        self.memory.expired = lambda name, offset: recording.expired(partition_named(name), offset)

    def _check_event(self, name: str, event: ObservedEvent) -> None:
        if event.kind not in ("log-offline", "log-damaged"):
            return
        damage = self._world.damage
        was_damaged = name in damage.machines or name in damage.machines_with_disk_faults
        partition = f"{event.fields['topic']}-{event.fields['partition']}"
        logs_survive_crashes(name, partition, event.fields["reason"], was_damaged=was_damaged)

    def check(self, machine: Machine) -> None:
        """Checks a machine whose state may have changed. Raises `Violation`."""
        seen, process = self._seen.get(machine.name), machine.process
        if process is None:
            self._ended(machine, seen)
            return
        if seen is None or seen.process is not process:
            if type(process.node) is not BrokerNode:
                return
            self._ended(machine, seen)
            seen = self._seen[machine.name] = self._begin(machine, process, process.node)
        process_memory = self.memory.processes[seen.services.node_id]
        if machine.disk.failing and process_memory.must_retract_clean_shutdown():
            # As in Kafka, a start with a failed log directory counts as unclean, even if it fails after the broker has registered.
            process_memory.started_with_loss = True
        seen.raft.check(process.now_ms)
        image = seen.services.image
        if image is not seen.image and self._metadata is not None:
            seen.image = image
            self._metadata.check(seen.services.node_id, image)
        if seen.replicas.dirty:
            seen.replicas.check()
        seen.loads.check()
        if self._contents.transactions.completed:
            self._contents.transactions.check_completed(self.memory)
        if seen.responses.unchecked:
            seen.responses.check()

    def _damage_changed(self) -> None:
        damaged = self._world.damage.damaged_replicas()
        for key, partition in self.memory.partitions.items():
            if key in damaged and partition.damaged_node is None:
                partition.losses += 1
            partition.damaged_node = damaged.get(key)
        self.memory.raft.damaged = dict.fromkeys(self._world.damage.damaged_voters())
        for key, node_id in damaged.items():
            self.memory.ever_damaged[node_id] = None
            self.memory.processes[node_id].damaged_partitions.add(key)

    def _has_intact_peer(self, key: PartitionKey, node_id: NodeId) -> bool:
        """Returns whether a partition survives the loss of one replica, now and for all records that it commits until the repair."""
        partition = self.memory.partitions.get(key)
        if partition is None or partition.registration is None or partition.unclean or partition.min_isr < 2:
            return False
        peers = [peer for peer in (*partition.registration.isr, *partition.registration.elr) if peer != node_id]
        return bool(peers) and all(self._is_intact(key, peer) for peer in peers)

    def _is_intact(self, key: PartitionKey, node_id: NodeId) -> bool:
        """Returns whether an ISR or ELR member has lost nothing that the controller has yet to learn of."""
        return self._is_settled(node_id) and key not in self.memory.processes[node_id].incomplete_partitions

    def _is_settled(self, node_id: NodeId) -> bool:
        """Returns whether the node's latest process has registered, and its disk has lost nothing since that process started."""
        machine = self._world.machines[machine_of(node_id)]
        return self.memory.is_registered(node_id) and machine.loss_count == self._losses_at_start[machine.name]

    def _quorum_survives_damage(self, node_id: NodeId) -> bool:
        """Returns whether the other voters are a majority, and the node's `quorum-checkpoint` is current, so that it notices damage."""
        raft = self.memory.raft
        has_lost_voter = any(directory not in (None, raft.directories.get(voter)) for voter, directory in raft.voters)
        return len(raft.voters) >= MIN_VOTERS and not has_lost_voter and self._is_settled(node_id)

    def _begin(self, machine: Machine, process: SimProcess, node: BrokerNode) -> _CheckedProcess:
        """Creates the checkers for a newly started process."""
        memory, components = self.memory, node.components
        node_id = components.services.node_id
        if self._metadata is None:
            config = node.config
            settings = BrokerSettings(min_insync_replicas=config.min_insync_replicas)
            self._metadata = MetadataChecker(memory, settings)
        before = memory.processes.get(node_id)
        # A process changes no log before it is ready, so a power failure until then loses nothing.
        was_idle = before is not None and before.started_cleanly and not before.has_ready_logs()
        started_cleanly = was_idle or not process.is_unclean_restart
        has_lost_power = machine.loss_count != self._losses_at_start.get(machine.name, 0)
        self._losses_at_start[machine.name] = machine.loss_count
        memory.processes[node_id] = ProcessMemory(
            node_id,
            incarnation_id=components.links.incarnation_id,
            incomplete_partitions={} if started_cleanly else self._incomplete_partitions(node_id, has_lost_power=has_lost_power),
            started_cleanly=started_cleanly,
            has_ready_logs=lambda: components.logs.ready,
            damaged_partitions={key for key, damaged_node in self._world.damage.damaged_replicas().items() if damaged_node == node_id},
            must_retract_clean_shutdown=lambda: components.lifecycle is not None and components.lifecycle.must_retract_clean_shutdown,
            is_scanning_logs_after_kill=lambda: components.logs.verification.was_killed and not components.logs.ready,
        )
        # A power failure during a start can tear the new `log-bounds`, although no log has changed.
        if process.is_unclean_restart and (has_lost_power or not self._left_log_bounds.get(machine.name, True)):
            memory.processes[node_id].started_with_loss = True  # The broker cannot prove its logs complete, and must assume a loss.
        responses = process.frame_listener = ResponseChecker(memory, components.services, self._contents.producers)
        return _CheckedProcess(
            process=process,
            node=node,
            services=components.services,
            raft=RaftChecker(memory.raft, components.raft, components),
            loads=LoadChecker(components, machine.disk),
            responses=responses,
            replicas=ReplicaChecker(memory, components, machine.disk, self._contents, is_damaged=machine.may_fail),
        )

    def _incomplete_partitions(self, node_id: NodeId, *, has_lost_power: bool) -> dict[PartitionKey, None]:
        """Returns the partitions in which this process may be missing records. A kill neither adds nor removes any."""
        if has_lost_power:
            return dict.fromkeys(key for key, each in self.memory.partitions.items() if node_id in each.mirrors)
        before = self.memory.processes.get(node_id)
        return dict(before.incomplete_partitions) if before is not None else {}

    def _ended(self, machine: Machine, seen: _CheckedProcess | None) -> None:
        """Handles the exit of a machine's process, and any data loss on its disk."""
        if seen is not None and not seen.ended:
            seen.ended = True
            seen.raft.ended()
            seen.replicas.ended()
            paths = [directory.file(BOUNDS_FILE) for directory in seen.node.components.logs.placement.directories]
            self._left_log_bounds[machine.name] = not machine.disk.failing and all(map(machine.disk.exists, paths))
        losses = self._losses.get(machine.name, 0)
        if machine.loss_count == losses:
            return
        self._losses[machine.name] = machine.loss_count
        if seen is not None:
            for partition in self.memory.partitions.values():
                if seen.node.config.node_id in partition.mirrors:
                    partition.losses += machine.loss_count - losses
            seen.replicas.lost_bytes()
