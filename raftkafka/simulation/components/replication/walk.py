"""One random walk: client requests, background work and faults in a random order that its seed determines.

The ids in messages are those of docs/internals/invariants.md.
"""

from __future__ import annotations

import contextlib
import random
from collections import deque
from collections.abc import Callable
from functools import partial

import attrs

from raftkafka.base.errors import ApiError
from raftkafka.base.ids import NO_NODE, NodeId, TopicPartition
from raftkafka.base.rules import NO_RULES, Rules
from raftkafka.config.definition import LONG_MAX
from raftkafka.config.topic import NO_LIMIT, LogConfig
from raftkafka.coordinator.share_states import SHARE_STATE_TOPIC
from raftkafka.replication.partition import Partition
from raftkafka.simulation.codecs import deterministic_codecs
from raftkafka.simulation.components.replication import segment_files
from raftkafka.simulation.components.replication.walk_clients import Clients
from raftkafka.simulation.components.replication.walk_controller import NODES, TOPICS, Controller
from raftkafka.simulation.components.replication.watched_world import DIRECTORIES, TIMEOUT_MS, Broker, WatchedWorld
from raftkafka.simulation.components.replication.world import SETTINGS, TOPIC
from raftkafka.simulation.disk import SimDisk
from raftkafka.simulation.limits import draw_limits, shrunk_limits

STEPS = 80


def run_seed(seed: int, disabled_rules: Rules, *, allows_operator: bool = True) -> None:
    """Runs one walk, in most seeds with shrunk limits. Raises `AssertionError` if it violates an invariant.

    Without `allows_operator`, no operator changes segment files, even if the seed would choose that.
    """
    limits = draw_limits(f"{seed}/replication")
    limits.pop("LAST_EPOCH", None)  # The session epochs of the walk's share consumers do not wrap around.
    with deterministic_codecs(), shrunk_limits(limits):
        Walk(seed, disabled_rules, allows_operator=allows_operator).run()


class Walk:
    """A walk draws its own configs and its own weights for the faults, so that rare combinations are frequent in some walks."""

    def __init__(self, seed: int, disabled_rules: Rules = NO_RULES, *, allows_operator: bool = True) -> None:
        rng = self.rng = random.Random(seed)
        log_config = LogConfig(
            segment_bytes=300,
            cleanup_policy=rng.choice((("delete",), ("compact", "delete"))),
            min_cleanable_dirty_ratio=0.0,
            retention_bytes=rng.choice((NO_LIMIT, NO_LIMIT, 300)),
            flush_messages=rng.choice((LONG_MAX, 1)),
        )
        self.world = WatchedWorld(attrs.evolve(SETTINGS, disabled_rules=disabled_rules), log_config)
        self.world.records_per_image = rng.choice((1, 1_000))
        self.clients = Clients(self.world, rng)
        self.controller = Controller(self.world, rng)
        self.keys = self.controller.keys
        self.slow_disks: set[NodeId] = set()
        self.plan: deque[Callable[[], None]] = deque()
        """Steps that belong together. Random steps still come between them."""
        self.may_elect_uncleanly = rng.random() < 0.5
        # This choice has its own generator, so that saved seeds keep their walks. The manual forbids such changes of a compacted topic.
        changes_segments = allows_operator and not log_config.compact and random.Random(f"{seed}/operator").random() < 0.5
        faults: dict[Callable[[], None], int] = {
            self.kill: 1,
            self.fence: 1,
            self.replace_leader: 6,
            self.work_on_disk: 4,
            self.partition_network: 2,
            self.delay_metadata: 1,
            self.delay_controller_responses: 2,
            self.bounce_follower: 2,
            self.lose_session: 1,
            self.slow_down_disk: 2,
            partial(self.under_load, self.controller.elect): 2,
            partial(self.under_load, self.controller.reassign): 4,
            partial(self.under_load, self.controller.recreate_topic): 1,
        }
        self.weights: dict[Callable[[], None], int] = {
            partial(self.under_load, self.controller.elect_uncleanly): 2 * self.may_elect_uncleanly,
            self.send_requests: 20,
            self.deliver: 10,
            self.run_briefly: 25,
            self.pass_time: 3,
            self.verify: 2,
            self.restart: 3,
            self.heal: 7,
            self.free_disk: 8 * changes_segments,
            self.undo_deletion: 8 * (changes_segments and not self.may_elect_uncleanly),
            **{fault: weight * rng.choice((0, 1, 2)) for fault, weight in faults.items()},
        }

    def run(self) -> None:
        for topic in TOPICS:
            self.controller.create_topic(topic)
        self.run_briefly()
        self.clients.initialize_group(self.world.brokers[self.controller.registration(SHARE_STATE_TOPIC).leader], self.keys[TOPIC])
        for _ in range(STEPS):
            if self.plan and self.rng.random() < 0.9:
                self.plan.popleft()()
            else:
                self.rng.choices(list(self.weights), list(self.weights.values()))[0]()
            self.check()
        self.finish()

    # Clients and background work.

    def send_requests(self) -> None:
        """Sends some requests to a broker that considers itself a leader, although it may have been replaced."""
        topic = self.any_topic()
        self.send_to_leader(topic, share=0.4)
        broker, key = self.any_broker(), self.keys[TOPIC]
        if broker.node.manager.partition(key) is not None:
            self.clients.consume(broker, key)

    def send_to_leader(self, topic: str, *, share: float, node_id: int | None = None) -> None:
        """Sends about this share of all kinds of request. The partition's key is the one in the broker's own metadata."""
        clients, rng = self.clients, self.rng
        leaders = [
            (broker, partition.key)
            for broker in self.world.running()
            for partition in broker.node.manager.hosted.values()
            if partition.topic == topic and partition.leader is not None and node_id in (None, broker.node_id)
        ]
        if not leaders:
            return
        broker, key = rng.choice(leaders)
        if topic == SHARE_STATE_TOPIC:
            clients.initialize_group(broker, self.keys[TOPIC])
            if rng.random() < share / 4:
                clients.delete_records(broker, key)
            return
        requests = (
            clients.produce,
            clients.produce_with_acks_one,
            clients.produce_idempotently,
            clients.retry,
            clients.begin_transaction,
            clients.end_transaction,
            clients.delete_records,
            clients.consume,
            clients.share_fetch,
            clients.share_acknowledge,
        )
        for send in rng.sample(requests, len(requests)):
            if rng.random() < share:
                send(broker, key)

    def active_leader(self, topic: str) -> Broker | None:
        """Returns the broker that the controller has elected, if it runs and knows that it leads."""
        broker = self.world.brokers.get(self.controller.registration(topic).leader)
        return broker if broker in self.world.running() and broker.leads(self.keys[topic]) else None

    def produce(self) -> None:
        if broker := self.active_leader(TOPIC):
            for _ in range(self.rng.randint(1, 4)):
                self.clients.produce(broker, self.keys[TOPIC])

    def delete_committed(self, topic: str) -> None:
        if broker := self.active_leader(topic):
            key = self.keys[topic]
            self.clients.delete_records(broker, key, broker.node.partition(key).high_watermark)

    def verify(self) -> None:
        """Lets the transaction coordinator respond."""
        verifications, self.clients.verifications = self.clients.verifications, []
        for broker, respond in verifications:
            if broker in self.world.running():
                respond()

    def deliver(self) -> None:
        for _ in range(self.rng.randint(1, 12)):
            self.world.deliver_any(self.rng)

    def run_storage(self) -> None:
        for broker in self.world.running():
            if broker.node_id not in self.slow_disks:
                broker.run_storage()

    def run_briefly(self) -> None:
        """Lets the cluster work for long enough to commit records, unless a fault prevents that."""
        for _ in range(self.rng.randint(1, 4)):
            self.world.tick(6)
            self.run_storage()
            for _ in range(30):
                if not self.world.deliver_any(self.rng):
                    break

    def pass_time(self) -> None:
        self.world.tick(self.rng.choice((20, 100, 600)))

    # Faults of brokers, disks and the network.

    def any_topic(self) -> str:
        return self.rng.choice((TOPIC, *TOPICS))

    def any_broker(self) -> Broker:
        return self.rng.choice(self.world.running())

    def kill(self) -> None:
        if len(self.world.down) < 2:
            self.stop(self.any_broker().node_id)

    def checkpoint_and_kill(self, node_id: NodeId) -> None:
        """Kills a broker just after it has stored its high watermarks. The next process then knows which of its records were committed."""
        if node_id not in self.world.down and len(self.world.down) < 2:
            broker = self.world.brokers[node_id]
            broker.node.logs.checkpoint({key: partition.high_watermark for key, partition in broker.node.manager.hosted.items()})
            broker.run_storage()
            broker.run_storage()
            self.stop(node_id)

    def stop(self, node_id: NodeId) -> None:
        self.world.stop(node_id)
        self.controller.take_out(node_id)

    def restart(self) -> None:
        """Starts a broker again. After a power failure it is not eligible, and if it was the last eligible one, records may be lost."""
        if not self.world.down:
            return
        node_id = self.rng.choice(sorted(self.world.down))
        is_last = any(self.world.histories[key].electable == {node_id} for key in self.keys.values())
        has_lost_power = self.rng.random() < 0.5 and (not is_last or self.may_elect_uncleanly)
        for topic in TOPICS:
            if has_lost_power and node_id in (elr := self.controller.registration(topic).elr):
                self.controller.change(topic, elr=tuple(each for each in elr if each != node_id))
        self.world[node_id].disk.failing = ()
        self.world.metadata_delayed.discard(node_id)
        self.world.restart(node_id, power_failure=self.rng if has_lost_power else None)
        self.controller.elect_where_leaderless()

    def fence(self) -> None:
        self.controller.take_out(self.any_broker().node_id)

    def replace_leader(self) -> None:
        """Plans to replace a leader while requests wait on it. The new leader may append and delete records before the old one hears of it.

        Independent random steps would almost never do all of this before the requests time out.
        """
        topic, rng = self.any_topic(), self.rng
        old = self.controller.registration(topic).leader
        if old == NO_NODE or self.plan:
            return
        steps: list[Callable[[], None]] = [partial(self.send_to_leader, topic, share=0.8, node_id=old)]
        if self.may_elect_uncleanly and rng.random() < 0.5:
            lagging = rng.choice([each for each in NODES if each != old])
            steps = [
                partial(self.controller.take_out, lagging),
                partial(self.isolate, lagging),
                *steps,
                self.run_briefly,
                self.run_briefly,
                *steps,
            ]
            steps += [self.run_briefly] * rng.randint(0, 1)
            self.plan += [*steps, partial(self.controller.elect_uncleanly, topic), self.heal, self.run_briefly]
            return
        if rng.random() < 0.5:
            steps.append(partial(self.replicate_from, old))
        steps += [partial(self.isolate, old), partial(self.controller.take_out, old), self.run_briefly]
        for _ in range(rng.randint(0, 3)):
            steps += [lambda: self.send_to_leader(topic, share=0.6, node_id=self.controller.registration(topic).leader), self.run_briefly]
        if rng.random() < 0.7:
            steps += [self.run_briefly, partial(self.delete_committed, topic)]
        self.plan += [*steps, self.heal, self.run_briefly]

    def replicate_from(self, node_id: NodeId) -> None:
        """Delivers the messages that this broker has sent, but none to it. Followers get records, and their leader does not learn that."""
        silenced = {(other, node_id) for other in NODES} - self.world.blocked
        self.world.blocked |= silenced
        self.world.run()
        self.world.blocked -= silenced

    def isolate(self, node_id: NodeId) -> None:
        """Isolates a broker from the other brokers and from the metadata."""
        self.world.partition_network(*((node_id, other) for other in NODES if other != node_id))
        self.world.metadata_delayed.add(node_id)

    def under_load(self, fault: Callable[[str], None], topic: str | None = None) -> None:
        """Causes a fault just after a leader has received requests. Sometimes they are replicated first, so that followers wait too."""
        topic = topic or self.any_topic()
        self.send_to_leader(topic, share=0.7)
        if self.rng.random() < 0.3:
            self.run_briefly()
        fault(topic)

    def partition_network(self) -> None:
        one, other = self.rng.sample(NODES, 2)
        self.world.partition_network((one, other))

    def delay_metadata(self) -> None:
        self.world.metadata_delayed.add(self.any_broker().node_id)

    def delay_controller_responses(self) -> None:
        """Holds back the responses to ISR proposals, or delivers those that were held back. The metadata overtakes them."""
        if self.world.held_responses is None:
            self.world.held_responses = []
        else:
            self.world.release_responses()

    def bounce_follower(self) -> None:
        """Plans to fence and unfence a follower, and then to change the ISR or the leader epoch again while it rejoins."""
        topic = self.any_topic()
        followers = [each for each in NODES if each != self.controller.registration(topic).leader and each not in self.world.down]
        if self.plan or not followers:
            return
        follower = self.rng.choice(followers)
        self.plan += [partial(self.controller.take_out, follower), partial(self.controller.unfence, follower)]
        self.plan += [self.rng.choice((self.delay_controller_responses, self.delay_metadata, self.deliver)), self.run_briefly]
        self.plan += [
            self.rng.choice((self.fence, partial(self.controller.reassign, topic), partial(self.controller.elect, topic))),
            self.deliver,
            self.heal,
        ]

    def lose_session(self) -> None:
        broker = self.any_broker()
        broker.has_session = False
        broker.tick()

    def slow_down_disk(self) -> None:
        self.slow_disks = {self.any_broker().node_id} - self.slow_disks

    def work_on_disk(self) -> None:
        """Lets the background work on the disks run while requests wait for the network. It may move logs, or find a failed directory."""
        topic = self.any_topic()
        self.rng.choice((self.move_logs, self.move_logs, partial(self.under_load, self.fail_directory)))(topic)
        for _ in range(6):
            self.send_to_leader(topic, share=0.3)
            self.world.tick(6)
            self.run_storage()

    def fail_directory(self, topic: str) -> None:
        """Lets the directory of a replica fail, on at most one broker at a time. The broker notices that at its next access."""
        node = self.world.nodes.get(self.controller.registration(topic).leader) if self.rng.random() < 0.7 else self.any_broker().node
        directory = None if node is None else node.logs.placement.get(self.keys[topic])
        if node is not None and directory is not None and not any(each.disk.failing for each in self.world.nodes.values()):
            node.disk.failing = (directory.path,)

    def move_logs(self, topic: str) -> None:
        for broker in self.world.running():
            source = broker.node.logs.placement.get(self.keys[topic])
            with contextlib.suppress(ApiError):  # The broker has no replica, or a directory has failed.
                broker.node.logs.move(TopicPartition(topic, 0), DIRECTORIES[source is not None and source.path == DIRECTORIES[0]])

    def heal(self) -> None:
        """Ends the network faults. The controller learns of failed directories, and their brokers stop for a repair."""
        world = self.world
        world.heal()
        world.metadata_delayed.clear()
        world.publish()
        world.release_responses()
        for broker in world.running():
            broker.has_session = True
            broker.tick()
            if any(directory.offline_reason for directory in broker.node.logs.placement.directories) and len(world.down) < 2:
                self.stop(broker.node_id)
            elif not self.controller.is_active(broker.node_id):
                world.fence(broker.node_id, fenced=False)
        self.controller.elect_where_leaderless()

    # An operator's changes of segment files.

    def free_disk(self) -> None:
        """Plans to remove the oldest segments of a replica, which then leads.

        Another replica often returns only after that. It has missed some records, and perhaps an unclean election that gave up its own.
        """
        if self.plan:
            return
        rng = self.rng
        node_id, absent = rng.sample(NODES, 2)
        kill_absent = partial(self.checkpoint_and_kill, absent)
        if self.may_elect_uncleanly and rng.random() < 0.7:
            self.plan += [partial(self.controller.take_out, node_id), partial(self.isolate, node_id), *self.writes(), kill_absent]
            self.plan += [partial(self.controller.elect_uncleanly, TOPIC), self.heal, self.run_briefly]
        elif rng.random() < 0.7:
            self.plan += [*self.writes(), *[self.produce] * rng.randint(0, 1), kill_absent]
        remove = partial(self.restart_with_change, node_id, partial(segment_files.remove_oldest, rng=rng))
        self.plan += [*self.writes(), remove, self.run_briefly, self.run_briefly]
        self.plan += [partial(self.controller.prefer, node_id), self.restart, self.heal, self.run_briefly]

    def undo_deletion(self) -> None:
        """Plans to delete records and to put their segments back on one replica, which then misses some leader changes.

        A second deletion may reach only the leader of that time, so that the other replicas start at different offsets.
        """
        if self.plan:
            return
        rng, key = self.rng, self.keys[TOPIC]
        node_id, first, second = rng.sample(NODES, 3)
        backup: segment_files.Backup = {}

        def back_up() -> None:
            if (partition := self.usable_replica(node_id)) is not None:
                backup.update(segment_files.committed_segments(self.world[node_id].disk, partition))

        def put_back(disk: SimDisk, partition: Partition) -> None:
            if partition.key == key and segment_files.put_back(disk, partition.log.directory, backup):
                self.world.histories[key].restored.add(node_id)

        delete = partial(self.delete_committed, TOPIC)
        self.plan += [*self.writes(), *self.writes(), back_up, delete, self.run_briefly, self.run_briefly, self.run_briefly]
        if rng.random() < 0.5:
            self.plan += [partial(self.controller.prefer, second), *self.writes(), partial(self.isolate, second), delete]
            self.plan += [partial(self.controller.prefer, first), self.heal]
        self.plan += [partial(self.restart_with_change, node_id, put_back), self.run_briefly, partial(self.isolate, node_id)]
        for leader in (second, first)[: rng.randint(1, 2)]:
            self.plan += [partial(self.controller.prefer, leader), self.run_briefly]
        self.plan += [self.heal, self.run_briefly]

    def writes(self) -> list[Callable[[], None]]:
        """Returns steps that usually commit one or two segments of records."""
        return [self.produce, self.run_briefly, self.run_briefly] * self.rng.randint(1, 2)

    def usable_replica(self, node_id: NodeId) -> Partition | None:
        """Returns a running broker's replica of the ordinary topic, or None if it has none that is online."""
        node = self.world[node_id]
        partition = node.manager.partition(self.keys[TOPIC])
        if node_id in self.world.down or node.disk.failing or partition is None or partition.log.offline_reason is not None:
            return None
        return partition

    def restart_with_change(self, node_id: NodeId, change: Callable[[SimDisk, Partition], None]) -> None:
        """Restarts a broker, and changes the files of its replica while it is down."""
        partition = self.usable_replica(node_id)
        if partition is None:
            return
        self.stop(node_id)
        change(self.world[node_id].disk, partition)
        self.world.metadata_delayed.discard(node_id)
        self.world.restart(node_id)
        self.controller.elect_where_leaderless()

    # Invariants.

    def check(self) -> None:
        for topic, key in self.keys.items():
            history = self.world.histories[key]
            history.check_electable()
            for broker in self.world.running():
                partition = broker.node.manager.partition(key)
                if partition is None or partition.log.offline_reason is not None:
                    continue
                assert partition.log.log_start_offset <= partition.high_watermark <= partition.log.log_end_offset
                applied = broker.node.image.partition(key)
                assert applied is None or partition.partition_epoch >= applied.partition_epoch, "a partition epoch went back"
                leader = partition.leader
                if leader is not None and leader.epoch == self.controller.registration(topic).leader_epoch:
                    assert self.controller.registration(topic).leader == broker.node_id
                    assert leader.under_min_isr or leader.maximal_isr >= history.electable, "D3: an electable replica is not counted"
        for broker in self.world.running():
            broker.check_logs(only_rewritten=True)

    def finish(self) -> None:
        """Ends all faults, and checks that every request gets a response and that the replicas converge."""
        world = self.world
        self.slow_disks = set()
        for broker in world.running():
            if broker.node.disk.failing:
                self.stop(broker.node_id)
        while world.down:
            self.restart()
        self.heal()
        while world.down:  # That has stopped a broker whose directory was still offline.
            self.restart()
            self.heal()
        self.verify()
        waiting = [request for broker in world.running() for request in broker.requests]
        for _ in range(40):
            self.run_briefly()
            self.check()
            if self.has_converged() and all(request.has_response for request in waiting):
                for broker in world.running():
                    broker.check_logs(only_rewritten=False)
                return
            world.tick(TIMEOUT_MS // 10)
        assert self.has_converged(), "the replicas do not converge"
        raise AssertionError(f"no response to {[request.kind for request in waiting if not request.has_response]}")

    def has_converged(self) -> bool:
        for topic, key in self.keys.items():
            registration = self.controller.registration(topic)
            end_offset = self.world[registration.leader].partition(key).log.log_end_offset
            for node_id in registration.replicas:
                partition = self.world[node_id].partition(key)
                if node_id not in registration.isr or not partition.high_watermark == partition.log.log_end_offset == end_offset:
                    return False
        return True
