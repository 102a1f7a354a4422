"""The operator, who recovers the cluster after the damage by doing only what `make cluster-status` and docs/operate advise.

Each remedy is allowed only for the damage that justifies it. A cluster that needs more fails the check.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from raftkafka.raft.consent import RecoveryPlan, plan_recovery, recover
from raftkafka.simulation.disk import SimDisk
from raftkafka.simulation.disk_cases.admin import UNCLEAN, Admin
from raftkafka.simulation.disk_cases.cases import LOG_DIR, TOPIC, TOPICS, Case, Shutdown
from raftkafka.simulation.disk_cases.operations import Change, Contents, Disks
from raftkafka.simulation.disk_cases.runtime import META_PROPERTIES, METADATA_LOG, QUORUM_CHECKPOINT, wait_until
from raftkafka.simulation.disk_cases.simulated_files import SimulatedFiles
from raftkafka.simulation.disk_cases.wire import Wire, partitions_in
from raftkafka.simulation.world import Violation

INVARIANT = "the advised recovery works"
MAX_REMEDIES = 6


class Operator:
    """Recovers one cluster. `say` receives each action."""

    def __init__(self, case: Case, wire: Wire, admin: Admin, disks: Disks, *, say: Callable[[str], None]) -> None:
        self._case = case
        self._wire = wire
        self._runtime = wire.runtime
        self._admin = admin
        self._disks = disks
        self._say = say
        self._identities: dict[int, bytes] = {}
        self._restarted: set[int] = set()

    def note_identities(self) -> None:
        """Keeps a copy of each node's `meta.properties`."""
        self._identities = {node_id: self._runtime.files(node_id).read(META_PROPERTIES) for node_id in self._case.node_ids}

    def bring_up(self) -> list[str]:
        """Makes the cluster healthy without giving up a record. Returns the topics that wait for an unclean election instead."""
        for _ in range(MAX_REMEDIES):
            has_settled = wait_until(self._runtime, self._has_settled)
            if not self._exited() and not self._admin.problem():
                return []
            if self._start_exited_nodes() or self._restart_offline_replicas() or self._repeat_failed_reassignment():
                continue
            if topics := self._admin.topics_awaiting_consent() or self._leaderless_topics():
                return topics
            if not has_settled and not self._recover_quorum():
                break
        exits = [f"node {node_id} has exited: {self._runtime.exit_reason(node_id)}" for node_id in self._exited()]
        raise Violation("; ".join(exits) or f"the cluster does not recover: {self._admin.problem()}", invariant=INVARIANT)

    def elect_unclean(self, topic: str) -> int:
        """Consents to the loss of records, and returns the elected leader."""
        self._say(f"elect an unclean leader for {topic}-0")
        self._admin.elect(UNCLEAN, topic)
        wait_until(self._runtime, lambda: self._wire.find_leader(topic) and topic not in self._admin.topics_awaiting_consent())
        leader = self._wire.find_leader(topic)
        if leader is None:
            raise Violation(f"{topic}-0 has no leader after an unclean election", invariant=INVARIANT)
        return leader

    def elect_stale_replica(self, node_id: int, topic: str) -> None:
        """Repeats an unclean election until this replica leads. The controller may not have noticed yet that the others are down."""

        def leads() -> bool:
            self._admin.elect(UNCLEAN, topic)
            return self._wire.find_leader(topic) == node_id

        if not wait_until(self._runtime, leads):
            raise Violation(f"an unclean election does not make node {node_id} the leader of {topic}-0", invariant=INVARIANT)

    def restart(self, node_id: int) -> None:
        self._say(f"restart node {node_id}")
        self._runtime.stop([node_id], Shutdown.GRACEFUL)
        self._runtime.start([node_id])

    def adopt_stray_log(self, node_id: int) -> None:
        """Deletes the topic while a node is down, and follows "Stray logs" in docs/operate/storage.md until that node must start."""
        self._runtime.stop([node_id], Shutdown.GRACEFUL)
        older_stray_files = set(self._stray_files(node_id))
        self._admin.delete(TOPIC)
        self._runtime.start([node_id])
        wait_until(self._runtime, lambda: set(self._stray_files(node_id)) - older_stray_files)
        self._admin.create(TOPIC, [node_id])
        files = self._runtime.files(node_id)
        wait_until(self._runtime, lambda: files.below(f"{LOG_DIR}/{TOPIC}-0/partition.metadata"))
        self._runtime.stop([node_id], Shutdown.GRACEFUL)
        for path in sorted(set(self._stray_files(node_id)) - older_stray_files):
            if (name := path.rpartition("/")[2]) != "partition.metadata":
                files.move(path, f"{LOG_DIR}/{TOPIC}-0/{name}")

    def _stray_files(self, node_id: int) -> list[str]:
        return [path for path in self._runtime.files(node_id).below(LOG_DIR) if "-stray/" in path]

    def _has_settled(self) -> bool:
        return bool(self._exited() or not self._admin.problem() or self._admin.topics_awaiting_consent())

    def _exited(self) -> list[int]:
        return [node_id for node_id in self._case.node_ids if not self._runtime.is_running(node_id)]

    def _start_exited_nodes(self) -> bool:
        """Starts each node that is down. If that has not helped before, the node needs its identity or its metadata log back."""
        exited = self._exited()
        for node_id in exited:
            if node_id in self._restarted and not (self._restore_identity(node_id) or self._recover_quorum()):
                return False
        for node_id in self._exited():
            if self._stray_files(node_id):  # Only a stray log justifies more space than the replica needs.
                self._runtime.limit_space(node_id, None)
            self._say(f"start node {node_id}, which has exited")
            self._restarted.add(node_id)
            self._runtime.start([node_id])
        return bool(exited)

    def _restart_offline_replicas(self) -> bool:
        node_ids = [node_id for node_id in self._admin.offline_replicas() if node_id not in self._restarted]
        for node_id in node_ids:
            self._restarted.add(node_id)
            self.restart(node_id)
        return bool(node_ids)

    def _repeat_failed_reassignment(self) -> bool:
        if self._admin.is_reassignment_confirmed:
            return False
        self._say("request the reassignment again")
        self._admin.reassign(self._admin.replicas)
        return self._admin.is_reassignment_confirmed

    def _leaderless_topics(self) -> list[str]:
        """Returns the topics without a leader, provided that every broker is running and registered."""
        responses = [self._wire.metadata(node_id) for node_id in self._case.node_ids]
        if not all(response is not None and len(response.brokers) == self._case.node_count for response in responses):
            return []
        partitions = partitions_in(responses[0])
        return [topic for topic in TOPICS if topic in partitions and partitions[topic].leader_id < 0]

    def _restore_identity(self, node_id: int) -> bool:
        """Writes `meta.properties` again if it was damaged. Apache Kafka does not start without it either."""
        files = self._runtime.files(node_id)
        is_intact = bool(files.below(META_PROPERTIES)) and files.read(META_PROPERTIES) == self._identities[node_id]
        if is_intact or not any(change.node_id == node_id and change.path in (META_PROPERTIES, LOG_DIR) for change in self._disks.changes):
            return False
        self._say(f"restore {META_PROPERTIES} on node {node_id}")
        files.write(META_PROPERTIES, self._identities[node_id])
        return True

    def _recover_quorum(self) -> bool:
        """Repairs the metadata logs, if the voters that still have an intact one are no majority."""
        changes = [change for change in self._disks.changes if _destroys_metadata(change)]
        untrusted = {change.node_id for change in self._disks.changes if change.is_whole_backup or change in changes}
        untrusted |= self._disks.harmed_by_undo
        if not (changes or self._disks.harmed_by_undo) or self._case.node_count - len(untrusted) > self._case.node_count // 2:
            return False
        self._disks.harmed_by_undo.clear()
        self._say("stop all nodes")
        self._runtime.stop(self._case.node_ids, Shutdown.KILL)
        if not self._run_recover_quorum():
            self._restore_metadata(changes)
        for change in changes:
            self._disks.changes.remove(change)
            self._runtime.files(change.node_id).write(META_PROPERTIES, self._identities[change.node_id])
        self._say("start all nodes")
        self._restarted.clear()
        self._runtime.start(self._case.node_ids)
        return True

    def _run_recover_quorum(self) -> bool:
        """Does what `raftkafka recover-quorum` does, on copies of the files. Returns false instead if a topic would be lost."""
        disk = SimDisk()
        copies = SimulatedFiles(disk)
        directories = {f"{node_id}/{METADATA_LOG}": node_id for node_id in self._case.node_ids}
        for directory, node_id in directories.items():
            disk.make_dir(directory)
            files = self._runtime.files(node_id)
            for path in (*files.below(METADATA_LOG), *files.below(QUORUM_CHECKPOINT)):
                copies.write(f"{node_id}/{path}", files.read(path))
        plan = plan_recovery(disk, directories)
        if not self._has_all_topics(plan):
            return False
        self._say(f"recover the quorum with the log of node {directories[plan.source]}. {plan.describe_loss()}")
        recover(disk, plan)
        for directory, node_id in directories.items():
            self._replace_metadata(node_id, {path.removeprefix(f"{node_id}/"): copies.read(path) for path in copies.below(directory)})
        return True

    def _has_all_topics(self, plan: RecoveryPlan) -> bool:
        """A case is too short for a snapshot of the metadata, so the creation of each topic must be in the log."""
        entries = plan.voters[plan.source].log.entries
        return all(any(topic_id in bytes(entry.data) for entry in entries) for topic_id in self._admin.topic_ids.values())

    def _restore_metadata(self, changes: Sequence[Change]) -> None:
        """Restores the backups that the operator has made of the metadata logs just before the damage."""
        for change in reversed(changes):
            self._say(f"restore the metadata log of node {change.node_id} from a backup")
            self._replace_metadata(change.node_id, change.former_metadata)

    def _replace_metadata(self, node_id: int, contents: Contents) -> None:
        files = self._runtime.files(node_id)
        files.remove(METADATA_LOG)
        files.remove(QUORUM_CHECKPOINT)
        for path, data in contents.items():
            files.write(path, data)


def _destroys_metadata(change: Change) -> bool:
    """Returns whether a change may leave a node without a usable metadata log. A backup of the whole node is usable."""
    return not change.is_whole_backup and (change.path in (LOG_DIR, QUORUM_CHECKPOINT) or f"{change.path}/".startswith(f"{METADATA_LOG}/"))
