"""How a client finds its leader or coordinator while a broker has crashed or is isolated."""

from __future__ import annotations

import pytest

from raftkafka.base.errors import ErrorCode
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.protocol.messages.find_coordinator import FindCoordinatorRequest
from raftkafka.protocol.messages.metadata import MetadataRequest, MetadataRequestTopic
from raftkafka.simulation.client import Address, RequestLost
from raftkafka.simulation.cluster_queries import newest_image
from raftkafka.simulation.world import CLIENT_PORT
from tests.simulation.test_session_lapses import Cluster

pytestmark = pytest.mark.slow


def response_of(cluster, name, api_key, request):
    """Returns a broker's response, or None if it closes the connection."""
    results = []

    async def call():
        try:
            results.append(await cluster.client.call(Address(name, CLIENT_PORT), api_key, request, timeout_ms=60_000))
        except RequestLost:
            results.append(None)

    cluster.world.heap.spawn(call())
    assert cluster.world.run_until(lambda: bool(results), timeout_ms=5_000)
    return results[0]


def metadata_of(cluster, name):
    return response_of(cluster, name, ApiKey.METADATA, MetadataRequest(topics=[MetadataRequestTopic(name=cluster.topic.name)]))


@pytest.mark.parametrize("seed", range(4))
def test_metadata_requested_at_the_crash_of_a_leader_names_its_successor(seed):
    cluster = Cluster(seed)
    survivors = cluster.others(cluster.leader)
    cluster.world.machines[cluster.leader].kill()
    assert f"n{metadata_of(cluster, survivors[0]).topics[0].partitions[0].leader_id}" in survivors


def test_isolated_leader_omits_itself_from_metadata_and_disconnects_clients_that_look_for_it():
    cluster = Cluster()
    for other in cluster.others(cluster.leader):
        cluster.world.network.cut(cluster.leader, other)
        cluster.world.network.cut(other, cluster.leader)
    cluster.world.run_for(3_000)
    (partition,) = response_of(cluster, cluster.leader, ApiKey.METADATA, MetadataRequest(topics=None)).topics[0].partitions
    assert (partition.error_code, partition.leader_id) == (ErrorCode.LEADER_NOT_AVAILABLE, -1)
    assert metadata_of(cluster, cluster.leader) is None
    cluster.world.network.heal_all()
    cluster.world.run_for(3_000)
    assert metadata_of(cluster, cluster.leader).topics[0].partitions[0].error_code == ErrorCode.NONE


def test_first_find_coordinator_waits_for_the_internal_topic_while_the_controller_is_replaced():
    cluster = Cluster()
    assert "__consumer_offsets" not in newest_image(cluster.world).topics.by_name
    survivors = cluster.others(cluster.controller)
    cluster.world.machines[cluster.controller].kill()
    request = FindCoordinatorRequest(key="billing", coordinator_keys=["billing"])
    response = response_of(cluster, survivors[0], ApiKey.FIND_COORDINATOR, request)
    (found,) = response.coordinators or [response]
    assert (found.error_code, f"n{found.node_id}" in survivors) == (ErrorCode.NONE, True)
