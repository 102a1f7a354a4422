"""Applies a config change to a running cluster in the way that an operator would.

An admin client alters topic configs, and changes the replication factor through a reassignment. A server.properties change causes a rolling
restart. A change of `acks` starts new producers, while the old ones finish their pending requests.
"""

from __future__ import annotations

import contextlib

from raftkafka.metadata.config_defs import TOPIC_DEFS
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.simulation.client import RequestLost
from raftkafka.simulation.cluster import SimCluster
from raftkafka.simulation.cluster_queries import newest_image, partitions_of
from raftkafka.simulation.events import US_PER_MS
from raftkafka.simulation.faults.settings import ACKS, ACKS_VALUES, REPLICATION_FACTOR
from raftkafka.simulation.workload.clients import Clients
from raftkafka.simulation.workload.metadata_cache import partition_named
from raftkafka.simulation.workload.recording import error_name
from raftkafka.simulation.workload.requests import reassignment_request
from raftkafka.simulation.world import World

TIMEOUT_MS = 3_000
STEP_MS = 1_500
"""The delay between two nodes in a rolling restart."""


class Reconfiguration:
    """Applies config changes to a simulated cluster."""

    def __init__(self, world: World, cluster: SimCluster, clients: Clients) -> None:
        self._world = world
        self._cluster = cluster
        self._clients = clients

    def __call__(self, key: str, value: str) -> None:
        if key == ACKS:
            self._clients.replace_producers(acks=ACKS_VALUES[value])
        elif key == REPLICATION_FACTOR:
            self._world.heap.spawn(self._replicate(int(value)))
        elif key in TOPIC_DEFS:
            self._world.heap.spawn(self._clients.configure_topics(key, value))
        else:
            self._cluster.change(key, value)
            for index, name in enumerate(self._world.machines):
                self._world.heap.after(index * STEP_MS * US_PER_MS, lambda name=name: self._restart(name))  # type: ignore[misc]

    async def _replicate(self, factor: int) -> None:
        """Reassigns each partition to `factor` replicas, preferring its current ones."""
        client, members = self._world.add_client(), [int(name[1:]) for name in self._world.members]
        while True:
            targets = {}
            image = newest_image(self._world)
            for name, partition in partitions_of(image) if image is not None else ():
                topic_partition = partition_named(name)
                if topic_partition.topic in self._clients.topics:
                    targets[topic_partition] = list(dict.fromkeys([*partition.replicas, *members]))[:factor]
            request = reassignment_request(targets.items(), timeout_ms=TIMEOUT_MS)
            with contextlib.suppress(RequestLost):
                response = await client.call_any_broker(ApiKey.ALTER_PARTITION_REASSIGNMENTS, request)
                self._clients.recording.note(client.name, f"set {REPLICATION_FACTOR}={factor}: {error_name(response.error_code)}")
                if not response.error_code:
                    return
            await client.retry_pause()

    def _restart(self, name: str) -> None:
        """Restarts a running node. A node that is down picks up the change at its next start."""
        machine = self._world.machines[name]
        if machine.process is not None and not machine.process.stopping:
            machine.stop()
            machine.start()
