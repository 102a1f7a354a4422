"""Failure detection with default configs: a session lapse only delays requests, a refused connection is only a hint, and timeouts adapt."""

from __future__ import annotations

from itertools import permutations

import pytest

from raftkafka.base.errors import ErrorCode
from raftkafka.base.ids import NodeId
from raftkafka.metadata.session_timeouts import granted_timeout_ms
from raftkafka.protocol.messages.metadata import MetadataRequest, MetadataRequestTopic
from raftkafka.protocol.messages.produce import PartitionProduceData, ProduceRequest, TopicProduceData
from raftkafka.simulation.client import Address
from raftkafka.simulation.cluster_queries import controller_of, newest_image, running_nodes
from raftkafka.simulation.components.replication.world import batch
from raftkafka.simulation.network import Route
from raftkafka.simulation.world import CLIENT_PORT, CONTROLLER_PORT
from tests.simulation.test_leases import has_session, idle_cluster, is_fenced

pytestmark = pytest.mark.slow

PRODUCE, METADATA = 0, 3


class Cluster:
    """An idle simulated cluster with one partition, and the events that its nodes log from now on."""

    def __init__(self, seed=1, node_count=3):
        self.world, self.controller = idle_cluster(seed, node_count)
        self.world.checks.clear()  # the checkers do not know the records that these tests produce
        self.world.machine_checks.clear()
        self.client = self.world.add_client()
        self.events = []
        self.world.trace.listeners.append(lambda who, event: self.events.append(event.kind))
        (self.topic,) = newest_image(self.world).topics.by_name.values()
        self.leader = f"n{self.topic.partitions[0].leader}"

    def others(self, name):
        return [each for each in self.world.machines if each != name]

    def send(self, name, api_key, request):
        """Returns a list in which the response arrives."""
        responses = []

        async def call():
            responses.append(await self.client.call(Address(name, CLIENT_PORT), api_key, request, timeout_ms=60_000))

        self.world.heap.spawn(call())
        return responses

    def produce(self, *, acks=-1, **producer):
        partition = PartitionProduceData(index=0, records=bytes(batch("value", **producer)))
        topic = TopicProduceData(name=self.topic.name, topic_id=self.topic.topic_id, partition_data=[partition])
        return self.send(self.leader, PRODUCE, ProduceRequest(acks=acks, timeout_ms=30_000, topic_data=[topic]))

    def stall(self, names, duration_ms):
        for name in names:
            self.world.machines[name].pause()
        self.world.run_for(duration_ms)
        for name in names:
            self.world.machines[name].resume()

    def refuse(self, pairs, ports=(CONTROLLER_PORT,)):
        for source, target in pairs:
            for port in ports:
                self.world.network.refuse(Route(source, target, port))

    def timeout_ms(self, name):
        return granted_timeout_ms(newest_image(self.world).configs, NodeId(int(name[1:])))


def error_of(responses):
    (response,) = responses
    return ErrorCode(response.responses[0].partition_responses[0].error_code)


def test_requests_wait_through_a_lapse_and_are_served_in_order():
    cluster = Cluster()
    world, others = cluster.world, cluster.others(cluster.leader)
    for name in others:
        world.machines[name].pause()
    appended = cluster.produce(producer_id=7, producer_epoch=0, base_sequence=0)
    assert world.run_until(lambda: not has_session(world, cluster.leader), timeout_ms=1_000)
    held = [cluster.produce(acks=acks, producer_id=7, producer_epoch=0, base_sequence=n) for n, acks in ((1, 1), (2, -1))]
    world.run_for(200)
    assert appended == [] and held == [[], []]
    for name in others:
        world.machines[name].resume()
    world.run_for(1_500)
    assert [error_of(each) for each in (appended, *held)] == [ErrorCode.NONE] * 3
    assert "broker-fenced" not in cluster.events


def test_requests_are_rejected_when_the_wait_is_over():
    cluster = Cluster()
    for name in cluster.others(cluster.leader):
        cluster.world.machines[name].pause()
    cluster.world.run_for(900)
    held = cluster.produce(acks=1)
    cluster.world.run_for(1_000)
    assert error_of(held) == ErrorCode.NOT_LEADER_OR_FOLLOWER


@pytest.mark.parametrize("node_count", [1, 3, 5])
@pytest.mark.parametrize("duration_ms", [950, 1_100, 30_000])
def test_stall_of_all_nodes_changes_nothing(node_count, duration_ms):
    cluster = Cluster(node_count=node_count)
    for machine in cluster.world.machines.values():
        machine.pause()
    cluster.world.run_for(duration_ms - 10)
    waiting = cluster.produce(acks=1)
    cluster.stall(list(cluster.world.machines), 10)
    cluster.world.run_for(2_000)
    assert error_of(waiting) == ErrorCode.NONE
    assert not {"broker-fenced", "resigned", "candidate", "session-expired"} & set(cluster.events)


def test_broker_is_not_fenced_while_only_its_port_refuses_connections():
    cluster = Cluster()
    blocked = cluster.others(cluster.controller)[0]
    cluster.refuse((other, blocked) for other in cluster.others(blocked))
    cluster.world.run_for(3_000)
    assert not {"broker-fenced", "candidate", "session-expired"} & set(cluster.events)
    cluster.world.machines[blocked].kill()
    assert cluster.world.run_until(lambda: is_fenced(newest_image(cluster.world), blocked), timeout_ms=300)


@pytest.mark.parametrize("is_controller", [True, False])
@pytest.mark.parametrize("seed", range(3))
def test_live_broker_has_no_session_once_it_is_presumed_crashed(seed, is_controller):
    cluster = Cluster(seed)
    world = cluster.world
    name = cluster.controller if is_controller else cluster.others(cluster.controller)[0]
    cluster.refuse((pair for pair in permutations(world.machines, 2) if name in pair), ports=(CONTROLLER_PORT, CLIENT_PORT))
    assert world.run_until(lambda: is_fenced(newest_image(world), name), timeout_ms=300)
    assert not has_session(world, name)
    assert not world.run_until(lambda: has_session(world, name), timeout_ms=10_000)


def test_last_survivor_reports_itself_as_leader_but_rejects_produce_requests():
    cluster = Cluster()
    for name in cluster.others(cluster.leader):
        cluster.world.machines[name].kill()
    cluster.world.run_for(2_000)
    for_all, for_one = cluster.produce(acks=-1), cluster.produce(acks=1)
    metadata = cluster.send(cluster.leader, METADATA, MetadataRequest(topics=[MetadataRequestTopic(name=cluster.topic.name)]))
    cluster.world.run_for(200)
    assert (error_of(for_all), error_of(for_one)) == (ErrorCode.NOT_ENOUGH_REPLICAS, ErrorCode.NOT_LEADER_OR_FOLLOWER)
    assert metadata[0].topics[0].partitions[0].leader_id == int(cluster.leader[1:])


@pytest.mark.parametrize("node_count", [3, 5])
@pytest.mark.parametrize("round_trip_ms", [260, 1_500])
def test_sessions_lengthen_on_slow_links_and_shorten_afterwards(node_count, round_trip_ms):
    cluster = Cluster(node_count=node_count)
    world = cluster.world
    world.network.add_round_trip(world.machines, round_trip_ms * 1_000)
    world.run_for(40_000 if round_trip_ms > 1_000 else 8_000)
    cluster.events.clear()
    world.run_for(15_000)
    assert not {"broker-fenced", "session-lost", "candidate"} & set(cluster.events)
    assert all(cluster.timeout_ms(name) > 1_000 and not is_fenced(newest_image(world), name) for name in world.machines)
    world.network.add_round_trip(world.machines, -round_trip_ms * 1_000)
    assert world.run_until(lambda: not any(map(cluster.timeout_ms, world.machines)), timeout_ms=45_000)


def test_next_controller_waits_for_a_lengthened_session():
    cluster = Cluster()
    world = cluster.world
    world.network.add_round_trip(world.machines, 400_000)
    world.run_for(10_000)
    name = controller_of(world)
    node = dict(running_nodes(world))[name]
    assert node.components.lifecycle.session.deadline_ms > world.machines[name].clock.now_ms() + 1_500
    world.network.add_round_trip(world.machines, -400_000)
    world.machines[name].pause()
    assert world.run_until(lambda: is_fenced(newest_image(world), name), timeout_ms=11_000)
    assert not has_session(world, name)


def test_repeated_stalls_lengthen_the_session_but_one_pause_does_not():
    cluster = Cluster()
    name = cluster.others(cluster.controller)[0]
    fencings = []
    for _ in range(6):
        cluster.stall([name], 1_300)
        cluster.world.run_for(2_000)
        fencings.append(cluster.events.count("broker-fenced"))
    assert fencings == [1, 2, 3, 3, 3, 3]


@pytest.mark.parametrize("seed", range(6))
def test_controller_that_only_one_voter_cannot_reach_keeps_its_lease_until_it_is_fenced(seed):
    """The other voter merely stops hearing it, so the controller does not see a majority disconnect."""
    cluster = Cluster(seed)
    world, name = cluster.world, cluster.controller
    refusing, silent = cluster.others(name)
    cluster.refuse(permutations((name, refusing)))
    for pair in permutations((name, silent)):
        world.network.cut(*pair)
    assert world.run_until(lambda: is_fenced(newest_image(world), name), timeout_ms=2_000)
    assert not has_session(world, name)


def test_one_of_two_voters_loses_its_session_like_any_broker():
    cluster = Cluster(node_count=2)
    cluster.world.machines[cluster.controller].pause()
    (other,) = cluster.others(cluster.controller)
    assert cluster.world.run_until(lambda: not has_session(cluster.world, other), timeout_ms=900)
