"""Searches the controller, with up to hundreds of partitions: brokers come and go, leaders change ISRs, and an operator changes the rest.

The search plays the brokers and the metadata log. It commits entries late, and a failover loses some of the uncommitted ones.
"""

from __future__ import annotations

import random
from collections.abc import Callable, Sequence
from functools import partial
from typing import Any

from raftkafka.base.errors import ErrorCode
from raftkafka.base.ids import DirectoryId, NodeId, PartitionKey, random_id
from raftkafka.base.rules import Rules
from raftkafka.broker.quorum.metadata_publisher import snapshot_delta
from raftkafka.config.broker import BrokerSettings
from raftkafka.controller.controller import QuorumController
from raftkafka.controller.policy import MIN_INSYNC_REPLICAS, UNCLEAN_LEADER_ELECTION
from raftkafka.controller.requests import ControllerRequest
from raftkafka.metadata import control_messages as control
from raftkafka.metadata.configs import CLUSTER_DEFAULT, ResourceType
from raftkafka.metadata.image import ImageEntry, MetadataImage, PartitionRegistration
from raftkafka.metadata.records import decode_batch
from raftkafka.protocol.messages.create_partitions import CreatePartitionsRequest, CreatePartitionsTopic
from raftkafka.protocol.messages.create_topics import CreatableTopic, CreateTopicsRequest
from raftkafka.protocol.messages.delete_topics import DeleteTopicsRequest
from raftkafka.protocol.messages.elect_leaders import ElectLeadersRequest
from raftkafka.protocol.messages.unregister_broker import UnregisterBrokerRequest
from raftkafka.simulation.components import controller_checks as checks
from raftkafka.simulation.components.security_requests import SecurityRequests
from raftkafka.simulation.components.walk import Walk, require, require_equal
from raftkafka.simulation.invariants.metadata import text_of
from raftkafka.simulation.workload.requests import alter_configs_request, reassignment_request

STEPS = 100
CLUSTER_ID = "searched-cluster"
TOPICS = ("a", "b", "c")
SESSION_TIMEOUT_MS = 1_000
HEARTBEAT_INTERVAL_MS = 400
PARTITION_COUNTS = (*[2] * 12, *[6] * 8, 40, 40, 300)
"""The most partitions that one request creates. Each seed picks one."""
FEW_PARTITIONS = 6
SETTLING_ROUNDS = 40


def run_seed(seed: int, disabled_rules: Rules) -> None:
    """Runs one seed. Raises `Violation` if a decision or a response is wrong."""
    walk = Walk("controller", seed)
    max_partitions = walk.rng.choice(PARTITION_COUNTS)
    is_large = max_partitions > FEW_PARTITIONS
    if is_large and "MAX_PREFERRED_ELECTIONS" in walk.limits:
        walk.limits["MAX_PREFERRED_ELECTIONS"] = max_partitions // 2  # A few at a time would take too many rounds.
    with walk.running():
        search = ControllerSearch(walk, disabled_rules, max_partitions=max_partitions)
        walk.run(search.operations(), search.check, steps=STEPS // 3 if is_large else STEPS)
        search.settle()


class ControllerSearch:
    """An active controller and its log. It implements `ControllerLog`."""

    def __init__(self, walk: Walk, disabled_rules: Rules, *, max_partitions: int) -> None:
        self._walk = walk
        self._rng = rng = walk.rng
        self._max_partitions = max_partitions
        self._settings = BrokerSettings(
            disabled_rules=disabled_rules,
            min_insync_replicas=rng.choice((1, 2, 2)),
            broker_session_timeout_ms=SESSION_TIMEOUT_MS,
            leader_rebalance_strategy="preferred",
            leader_imbalance_check_interval_seconds=1,
        )
        self._nodes = [NodeId(number) for number in range(1, rng.randint(3, 6) + 1)]
        has_directories = walk.chance(0.3)
        self._directories = {node: tuple(DirectoryId(random_id(rng)) for _ in range(2 * has_directories)) for node in self._nodes}
        self._security = SecurityRequests(walk)
        self._now_ms = 1_000_000
        self._epoch = 0
        self._committed = MetadataImage(cluster_id=CLUSTER_ID)
        self._lagging = self._committed
        """The image of a broker that learns of changes only from the snapshots at failovers."""
        self._uncommitted: list[tuple[ImageEntry, MetadataImage]] = []
        """Each uncommitted entry, and the image after it."""
        self._unanswered: dict[int, str] = {}
        self._request_count = 0
        self._late: list[ControllerRequest] = []
        """Earlier requests of brokers, which may arrive again."""
        self._silent_since_ms: dict[NodeId, int] = {}
        self._next_producer_id = 0
        self._activate()
        for node_id in self._nodes:
            self._start_broker(node_id, is_clean=False)
        self._create_topic()
        self._commit_all()

    def operations(self) -> dict[Callable[[], None], float]:
        return {
            self._propose_isrs: 10,
            self._restart_broker: 6,
            self._commit: 6,
            self._lose_broker: 3,
            self._silence_broker: 1,
            self._shut_down_broker: 2,
            self._unregister_broker: 0.3,
            self._assign_directories: 1,
            self._fail_directory: 0.7,
            self._allocate_producer_ids: 1,
            self._repeat_request: 3,
            self._pass_time: 2,
            self._fail_over: 1.5,
            self._create_topic: 1.5,
            self._add_partitions: 0.5,
            self._delete_topic: 0.7,
            self._reassign: 4,
            self._elect: 1.5,
            self._change_config: 3,
            self._change_security: 2,
        }

    def check(self) -> None:
        """Discards the controller's events. Each decision and each response was checked when it was made."""
        self._controller.drain()

    def settle(self) -> None:
        """Starts all brokers and lets all replicas catch up. The controller must then finish its work, and respond to every request."""
        self._walk.note("all brokers recover")
        self._fail_over()
        for node_id in self._nodes:
            broker = self._image.brokers.get(node_id)
            if broker is None or not broker.is_active or broker.directories != self._directories[node_id]:
                self._start_broker(node_id, is_clean=True)
        self._silent_since_ms.clear()
        for _ in range(SETTLING_ROUNDS):
            for node_id in self._nodes:
                self._propose(node_id, lambda partition: partition.replicas if len(partition.isr) < len(partition.replicas) else None)
            self._commit_all()
            displaced = [each for _, each in self._image.topics.partitions() if each.isr and each.leader != each.replicas[0]]
            if not displaced and not self._unanswered:
                break
            self._advance(3 * HEARTBEAT_INTERVAL_MS)
        require(not self._unanswered, "responses", f"the controller never responded to {list(self._unanswered.values())}")
        require(not displaced, "preferred-leaders", f"a preferred leader was never elected: {text_of(next(iter(displaced), None))}")
        checks.through_snapshot(self._committed)

    # The metadata log

    @property
    def _image(self) -> MetadataImage:
        """The image after the last entry of the log."""
        return self._uncommitted[-1][1] if self._uncommitted else self._committed

    def append(self, records: Sequence[bytes], now_ms: int) -> int:
        """See `ControllerLog`."""
        for data in records:
            before = self._image
            entry = ImageEntry(before.offset + 1, self._epoch, decode_batch(data))
            self._uncommitted.append((entry, before.apply_entries([entry])[0]))
        return self._image.offset

    def _deciding(self, action: Callable[[], None], request: object = None) -> None:
        """Calls the controller, and checks the entries that it appends."""
        before, count = self._image, len(self._uncommitted)
        action()
        for _, after in self._uncommitted[count:]:
            checks.check_decision(before, after, request)
            before = after

    def _send(self, request: ControllerRequest, text: str, on_reply: Callable[[Any], None] = lambda reply: None) -> None:
        """Sends a request. If it causes an entry, the controller must not report a success until that entry is committed."""
        self._walk.note(text)
        self._request_count += 1
        number = self._request_count
        controller = self._controller
        start_offset = self._image.offset
        self._unanswered[number] = text
        replies: list[tuple[Any, int]] = []
        end_offset: int | None = None

        def check_reply(reply: Any, committed_offset: int) -> None:
            is_renewal = isinstance(request, control.BrokerHeartbeat)
            if end_offset is not None and end_offset > max(start_offset, committed_offset) and not is_renewal:
                require(not controller.active, "responses", f"the controller responded before it had committed: {text}")
            if controller.active:
                on_reply(reply)

        def done(reply: Any) -> None:
            require(self._unanswered.pop(number, None), "responses", f"the controller responded twice to: {text}")
            if end_offset is None:
                replies.append((reply, self._committed.offset))
            else:
                check_reply(reply, self._committed.offset)

        self._deciding(partial(controller.handle, request, done, self._now_ms), request)
        end_offset = self._image.offset
        for reply, committed_offset in replies:
            check_reply(reply, committed_offset)

    def _commit(self, count: int | None = None) -> None:
        """Commits some entries. A node replays them together, which must give the same image as one at a time."""
        count = self._rng.randint(0, len(self._uncommitted)) if count is None else count
        if not count:
            return
        done, self._uncommitted = self._uncommitted[:count], self._uncommitted[count:]
        image, delta = self._committed.apply_entries([entry for entry, _ in done])
        checks.require_same_image(image, done[-1][1], "metadata-replay", "after several entries at once")
        checks.check_delta(self._committed, image, delta)
        self._committed = image
        self._deciding(partial(self._controller.committed, image, image.offset, self._now_ms))
        for node_id, broker in image.brokers.items():
            if node_id not in self._silent_since_ms:
                self._deciding(partial(self._controller.metadata_applied, node_id, broker.broker_epoch, image.offset, self._now_ms))

    def _commit_all(self) -> None:
        while self._uncommitted:
            self._commit(len(self._uncommitted))

    def _fail_over(self) -> None:
        """Elects a controller that has some of the uncommitted entries. It is the same object, or a new one that loads a snapshot."""
        checks.require_same_image(self._controller.pending, self._image, "controller-state", "in the controller's pending image")
        self._controller.lost_leadership(self._now_ms)
        require(not self._unanswered, "responses", f"a deposed controller did not respond to {list(self._unanswered.values())}")
        kept = self._rng.randint(0, len(self._uncommitted))
        self._walk.note(f"the controller changes, and {len(self._uncommitted) - kept} entries are lost")
        self._committed = checks.through_snapshot(self._uncommitted[kept - 1][1] if kept else self._committed)
        checks.check_delta(self._lagging, self._committed, snapshot_delta(self._lagging, self._committed))
        self._lagging = self._committed
        self._uncommitted = []
        self._activate(is_same_node=self._walk.chance(0.5))

    def _activate(self, *, is_same_node: bool = False) -> None:
        if not is_same_node:
            self._controller: QuorumController = QuorumController(
                node_id=NodeId(1),
                cluster_id=CLUSTER_ID,
                log=self,
                settings=self._settings,
                rng=random.Random(self._rng.getrandbits(32)),
            )
        self._epoch += 1
        self._silent_since_ms = dict.fromkeys(self._silent_since_ms, self._now_ms)
        self._deciding(partial(self._controller.gained_leadership, self._epoch, self._committed, self._now_ms))

    # Brokers

    def _restart_broker(self) -> None:
        down = [each for each in self._nodes if each not in self._image.brokers or not self._image.brokers[each].is_active]
        self._start_broker(self._rng.choice(down if down and self._walk.chance(0.8) else self._nodes), is_clean=self._walk.chance(0.7))

    def _start_broker(self, node_id: NodeId, *, is_clean: bool) -> None:
        old = self._image.brokers.get(node_id)
        self._controller.broker_disconnected(node_id, self._now_ms)
        request = control.RegisterBroker(
            node_id=node_id,
            cluster_id=CLUSTER_ID,
            incarnation_id=random_id(self._rng),
            listeners=(control.ListenerEndpoint(name="PLAINTEXT", host=f"n{node_id}", port=9092),),
            rack=f"rack-{node_id % 3}",
            directories=self._directories[node_id],
            previous_broker_epoch=old.broker_epoch if old is not None and is_clean else -1,
        )
        self._send(request, f"broker {node_id} registers after {'a clean' if is_clean else 'an unclean'} shutdown")
        if old is not None and self._image.brokers[node_id] == old:  # The old session still counts, until the process is known to be gone.
            self._deciding(partial(self._controller.broker_lost, node_id, old.incarnation_id, self._now_ms))
            self._send(request, f"broker {node_id} registers again")
        broker = self._image.brokers.get(node_id)
        require(broker and broker.incarnation_id == request.incarnation_id, "registration", f"broker {node_id} was not registered")
        self._silent_since_ms.pop(node_id, None)
        if self._walk.chance(0.2):
            self._heartbeat(node_id, applied_offset=self._image.brokers[node_id].broker_epoch - 1)
            require(self._image.brokers[node_id].fenced, "registration", f"broker {node_id} was unfenced before it had caught up")
        self._heartbeat(node_id)
        require(self._image.brokers[node_id].is_active, "registration", f"broker {node_id} was not unfenced")

    def _heartbeat(self, node_id: NodeId, **fields: Any) -> None:
        broker = self._image.brokers[node_id]
        wanted = {"applied_offset": self._image.offset, "want_shutdown": broker.in_controlled_shutdown, **fields}
        request = control.BrokerHeartbeat(node_id=node_id, broker_epoch=broker.broker_epoch, **wanted)
        self._send(request, f"broker {node_id} sends a heartbeat{f' with {fields}' if fields else ''}")

    def _running_broker(self) -> NodeId | None:
        running = [node_id for node_id, broker in self._image.brokers.items() if broker.is_active and node_id not in self._silent_since_ms]
        return self._rng.choice(running) if running else None

    def _lose_broker(self) -> None:
        if (node_id := self._running_broker()) is not None:
            self._walk.note(f"the process of broker {node_id} exits")
            self._silent_since_ms[node_id] = self._now_ms
            self._deciding(partial(self._controller.broker_lost, node_id, self._image.brokers[node_id].incarnation_id, self._now_ms))

    def _silence_broker(self) -> None:
        if (node_id := self._running_broker()) is not None:
            self._walk.note(f"broker {node_id} stops its heartbeats")
            self._silent_since_ms[node_id] = self._now_ms

    def _shut_down_broker(self) -> None:
        if (node_id := self._running_broker()) is not None:
            self._heartbeat(node_id, want_shutdown=True)
            self._silent_since_ms[node_id] = self._now_ms

    def _unregister_broker(self) -> None:
        node_id = self._rng.choice(self._nodes)
        self._send(UnregisterBrokerRequest(broker_id=node_id), f"broker {node_id} is unregistered")

    def _assign_directories(self) -> None:
        node_id = self._running_broker()
        if node_id is None or not (broker := self._image.brokers[node_id]).directories:
            return
        replicas = tuple(
            control.AssignedReplica(topic_id=key.topic_id, partition=key.partition, directory=self._rng.choice(broker.directories))
            for key, partition in self._image.topics.partitions()
            if node_id in partition.replicas and broker.has_online(partition.directory(node_id))
        )
        request = control.AssignReplicas(node_id=node_id, broker_epoch=broker.broker_epoch, replicas=replicas)
        self._send(request, f"broker {node_id} reports the directories of its replicas")

    def _fail_directory(self) -> None:
        node_id = self._running_broker()
        if node_id is not None and len(online := self._image.brokers[node_id].directories) > 1:
            self._heartbeat(node_id, offline_directories=online[:1])
            require(online[0] not in self._image.brokers[node_id].directories, "directories", "a failed directory is still online")

    def _allocate_producer_ids(self) -> None:
        def check(reply: control.AllocateProducerIdsReply) -> None:
            if reply.error == ErrorCode.NONE:
                require(reply.first_producer_id >= self._next_producer_id, "producer-ids", f"{reply} overlaps an earlier block")
                self._next_producer_id = reply.first_producer_id + reply.count

        if (node_id := self._running_broker()) is not None:
            request = control.AllocateProducerIds(node_id=node_id, broker_epoch=self._image.brokers[node_id].broker_epoch)
            self._send(request, f"broker {node_id} requests producer ids", check)

    def _propose_isrs(self) -> None:
        def new_isr(partition: PartitionRegistration) -> Sequence[NodeId] | None:
            keeps = [each for each in partition.replicas if each == partition.leader or self._walk.chance(share)]
            return keeps if self._walk.chance(0.6) else None

        share = self._rng.choice((0.3, 0.8, 1.0))
        if (node_id := self._running_broker()) is not None:
            self._propose(node_id, new_isr, may_be_late=True)

    def _propose(
        self, leader: NodeId, new_isr: Callable[[PartitionRegistration], Sequence[NodeId] | None], *, may_be_late: bool = False
    ) -> None:
        """Sends one AlterPartition request for the partitions of a leader. If it is current and valid, the controller must accept it."""
        image, items, valid = self._image, [], {}
        for key, partition in image.topics.partitions():
            if partition.leader != leader or (wanted := new_isr(partition)) is None:
                continue
            is_careless = may_be_late and self._walk.chance(0.2)
            members = [each for each in wanted if each in image.brokers and (is_careless or checks.is_available(image, partition, each))]
            is_outdated = is_careless and self._walk.chance(0.5)  # The leader has a follower's broker epoch from before a restart.
            epochs = {each: image.brokers[each].broker_epoch - (is_outdated and each not in partition.isr) for each in members}
            if not is_careless:
                valid[key] = set(members)
            items.append(
                control.AlterPartitionItem(
                    topic_id=key.topic_id,
                    partition=key.partition,
                    leader_epoch=partition.leader_epoch,
                    partition_epoch=partition.partition_epoch,
                    new_isr=tuple(control.IsrMember(node_id=each, broker_epoch=epochs[each]) for each in members),
                )
            )
        if not items:
            return
        request = control.AlterPartition(node_id=leader, broker_epoch=image.brokers[leader].broker_epoch, partitions=tuple(items))
        self._late.append(request)
        if may_be_late and self._walk.chance(0.2):
            return
        self._send(request, f"broker {leader} proposes the ISRs {[[each.node_id for each in item.new_isr] for item in items[:4]]}")
        for key, isr in valid.items():
            changed = self._image.partition(key)
            assert changed is not None
            require_equal(set(changed.isr), isr & set(changed.replicas), "isr", f"the ISR of {self._name(key)} after a valid proposal")

    def _repeat_request(self) -> None:
        if self._late:
            self._send(self._rng.choice(self._late[-6:]), "an earlier AlterPartition request arrives")

    def _pass_time(self) -> None:
        self._advance(self._rng.choice((1, 4)) * HEARTBEAT_INTERVAL_MS)

    def _advance(self, duration_ms: int) -> None:
        """Lets time pass. The controller must fence exactly the brokers that have stopped their heartbeats."""
        for _ in range(duration_ms // HEARTBEAT_INTERVAL_MS):
            running = [each for each, broker in self._image.brokers.items() if broker.is_active and each not in self._silent_since_ms]
            for node_id in running:
                self._heartbeat(node_id)
            self._commit_all()
            self._now_ms += HEARTBEAT_INTERVAL_MS
            self._walk.note(f"{HEARTBEAT_INTERVAL_MS} ms pass")
            if self._controller.next_deadline_ms() <= self._now_ms:
                self._deciding(partial(self._controller.tick, self._now_ms))
            for node_id, broker in self._image.brokers.items():
                is_overdue = self._now_ms - self._silent_since_ms.get(node_id, self._now_ms) > SESSION_TIMEOUT_MS + HEARTBEAT_INTERVAL_MS
                require(broker.fenced or not is_overdue, "sessions", f"broker {node_id} is not fenced, although its session has expired")
                require(
                    not broker.fenced or node_id not in running, "sessions", f"broker {node_id} is fenced, although it sends heartbeats"
                )

    # The operator

    def _create_topic(self) -> None:
        name = self._rng.choice(TOPICS)
        count = self._rng.randint((self._max_partitions + 1) // 2, self._max_partitions)
        factor = self._rng.choice((1, 2, 3, 3, 3, len(self._nodes)))
        existed = name in self._image.topics.by_name
        request = CreateTopicsRequest(topics=[CreatableTopic(name=name, num_partitions=count, replication_factor=factor)])
        self._send(request, f"topic {name} is created with {count} partitions of {factor} replicas")
        topic = self._image.topics.by_name.get(name)
        if topic is not None and not existed:
            sizes = [len(set(partition.replicas)) for partition in topic.partitions.values()]
            require_equal(sizes, [factor] * count, "topics", f"the list of replica counts of the new topic {name}")

    def _add_partitions(self) -> None:
        topic = self._image.topics.by_name.get(self._rng.choice(TOPICS))
        if topic is not None:
            wanted = CreatePartitionsTopic(name=topic.name, count=len(topic.partitions) + 2, assignments=None)
            self._send(CreatePartitionsRequest(topics=[wanted]), f"topic {topic.name} gets two more partitions")
            numbers = list(self._image.topics.by_name[topic.name].partitions)
            require(
                numbers in (list(topic.partitions), list(range(wanted.count))), "topics", f"topic {topic.name} has partitions {numbers}"
            )

    def _delete_topic(self) -> None:
        name = self._rng.choice(TOPICS)
        self._send(DeleteTopicsRequest(topic_names=[name]), f"topic {name} is deleted")
        require(name not in self._image.topics.by_name, "topics", f"topic {name} was not deleted")

    def _reassign(self) -> None:
        """Starts, replaces or cancels the reassignments of some partitions of a topic."""
        topic = self._image.topics.by_name.get(self._rng.choice(TOPICS))
        if topic is None:
            return
        targets: dict[int, list[int] | None] = {}
        for index in self._rng.sample(list(topic.partitions), min(len(topic.partitions), 3)):
            partition = topic.partitions[index]
            cancels = (partition.adding_replicas or partition.removing_replicas) and self._walk.chance(0.5)
            targets[index] = None if cancels else [*self._rng.sample(self._nodes, self._rng.choice((1, 2, 3, 3)))]
        request = reassignment_request([((topic.name, index), replicas) for index, replicas in targets.items()], timeout_ms=0)
        self._send(request, f"topic {topic.name} is reassigned: {targets}")
        for index, target in targets.items():
            old, new = topic.partitions[index], self._image.topics.by_name[topic.name].partitions[index]
            if target is None and new is not old:
                target = [each for each in old.replicas if each not in old.adding_replicas]
            if target is not None and all(each in self._image.brokers for each in target):
                require_equal(list(new.staying_replicas), target, "reassignment", f"the target of {topic.name}-{index}")

    def _elect(self) -> None:
        election_type = int(self._walk.chance(0.3))
        request = ElectLeadersRequest(election_type=election_type, topic_partitions=None, timeout_ms=0)
        self._send(request, f"the operator starts {'an unclean' if election_type else 'a preferred'} election")
        for key, partition in () if election_type else self._image.topics.partitions():
            if partition.replicas[0] in partition.isr:
                require_equal(partition.leader, partition.replicas[0], "preferred-leaders", f"the leader of {self._name(key)}")

    def _change_config(self) -> None:
        rng = self._rng
        topics = [(ResourceType.TOPIC, name) for name in self._image.topics.by_name]
        resources = rng.sample([(ResourceType.BROKER, CLUSTER_DEFAULT), *topics], min(len(topics) + 1, rng.randint(1, 2)))
        wanted, changes = {}, []
        for resource in resources:
            name, values = rng.choice(
                (*[(MIN_INSYNC_REPLICAS, ("1", "2", "3"))] * 3, (UNCLEAN_LEADER_ELECTION, ("true", "false", "false")))
            )
            value = None if resource in topics and self._walk.chance(0.3) else rng.choice(values)
            wanted[resource] = {key: text for key, text in {**self._image.configs.get(*resource), name: value}.items() if text is not None}
            changes.append((*resource, {name: value}))
        text = ", ".join(f"{name or 'the cluster'} {configs}" for (_, name), configs in wanted.items())
        self._send(alter_configs_request(*changes), f"the configs become: {text}")
        require_equal({each: dict(self._image.configs.get(*each)) for each in wanted}, wanted, "configs", "the configs of")

    def _change_security(self) -> None:
        request, check = self._security.draw(self._image)
        self._send(request, str(request))
        check(self._image)

    def _name(self, key: PartitionKey) -> str:
        return f"{self._image.topics.by_id[key.topic_id].name}-{key.partition}"
