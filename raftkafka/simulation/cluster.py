"""Creates the nodes of a simulated cluster: real `BrokerNode`s, configured as `make cluster` would configure them.

The initial nodes form the first quorum. Nodes that are added later, and nodes whose disk was replaced, join a running cluster. They know
only `controller.quorum.bootstrap.servers`, start as observers, and get a new directory id.
"""

from __future__ import annotations

import contextlib
import random
from collections.abc import Callable, Mapping

import attrs

from raftkafka.base.disk import Disk
from raftkafka.base.errors import DiskError
from raftkafka.base.ids import DirectoryId, NodeId, id_to_text, random_id
from raftkafka.broker.config.broker_config import BrokerConfig
from raftkafka.broker.config.loader import config_from_properties
from raftkafka.broker.node import BrokerNode
from raftkafka.decisions.table import Replacements
from raftkafka.raft.store import INITIAL_VOTERS_FILE, encode_initial_voters
from raftkafka.raft.voters import Voter
from raftkafka.simulation.disk import SimDisk
from raftkafka.simulation.world import CLIENT_LISTENER, CLIENT_PORT, CONTROLLER_LISTENER, CONTROLLER_PORT
from raftkafka.storage.directories.meta_properties import METADATA_DIRECTORY, MetaProperties, read_meta_properties, write_meta_properties

LOG_DIR = "data"
METADATA_DIR = f"{LOG_DIR}/{METADATA_DIRECTORY}"
LONG_TIMEOUTS = {
    "broker.heartbeat.interval.ms": "500",
    "broker.session.timeout.ms": "3000",
    "controller.quorum.election.timeout.ms": "600",
    "controller.quorum.fetch.timeout.ms": "1800",
}
"""Most profiles use these instead of the defaults, because their faults often overlap and fewer heartbeats make a run faster."""


class SimCluster:
    """Creates the combined broker and controller nodes of one cluster. `overrides` are properties that apply to every node."""

    def __init__(
        self,
        *,
        seed: int,
        node_count: int,
        spare_count: int = 0,
        dynamic_quorum: bool = False,
        default_timeouts: bool = False,
        overrides: Mapping[str, str] | None = None,
        replacements: Callable[[int], Replacements] | None = None,
    ) -> None:
        self.rng = random.Random(f"{seed}/cluster")
        self.cluster_id = id_to_text(random_id(self.rng))
        self._initial_nodes, self._overrides = range(1, node_count + 1), overrides or {}
        self._replacements = replacements
        self._is_dynamic = dynamic_quorum
        self._timeouts = {} if default_timeouts else LONG_TIMEOUTS
        self._all_nodes = range(1, node_count + spare_count + 1)
        self.configs = {node_id: self._config(node_id, is_initial=node_id in self._initial_nodes) for node_id in self._all_nodes}
        self._seed = seed
        self._directory_rngs: dict[tuple[int, str], random.Random] = {}
        self._directory_ids = {node_id: DirectoryId(random_id(self.rng)) for node_id in self._initial_nodes}

    def change(self, key: str, value: str) -> None:
        """Sets a property for all processes that start from now on."""
        self._overrides = {**self._overrides, key: value}
        self.configs = {
            node_id: self._config(node_id, is_initial="controller.quorum.voters" in config.static)
            for node_id, config in self.configs.items()
        }

    def make_node(self, node_id: int, disk: Disk, rng: random.Random) -> BrokerNode:
        """Creates a node on the given disk, and formats the disk if it is new."""
        erasures = disk.erasures if isinstance(disk, SimDisk) else 0
        config = self.configs[node_id]
        if erasures and node_id in self._initial_nodes:
            config = self.configs[node_id] = self._config(node_id, is_initial=False)
        with disk.ignoring_capacity() if isinstance(disk, SimDisk) else contextlib.nullcontext():  # A disk is formatted before it fills.
            meta = self._format_all(node_id, disk, erasures=erasures)
        if self._replacements is not None:
            config = attrs.evolve(config, decisions=config.decisions.replace(self._replacements(node_id)))
        return BrokerNode(config=config, disk=disk, rng=rng, meta=meta)

    def _format_all(self, node_id: int, disk: Disk, *, erasures: int) -> MetaProperties:
        """Formats the new log directories of a node, and returns the identity of the first one."""
        for path in self.configs[node_id].log_dirs:
            if path != LOG_DIR:
                self._format(node_id, path, disk)
        meta = read_meta_properties(disk, LOG_DIR)
        if meta is None:
            meta = MetaProperties(
                node_id=NodeId(node_id), directory_id=self._directory_id(node_id, erasures=erasures), cluster_id=self.cluster_id
            )
            write_meta_properties(disk, LOG_DIR, meta)
            if self._is_dynamic:
                self._write_initial_voters(node_id, disk, erasures=erasures)
        return meta

    def _write_initial_voters(self, node_id: int, disk: Disk, *, erasures: int) -> None:
        """Acts like kafka-storage format: --initial-controllers for the initial nodes, --no-initial-controllers for all others."""
        founding = erasures == 0 and node_id in self._initial_nodes
        voters = {
            NodeId(voter_id): Voter(
                directory_id=self._directory_ids[voter_id], endpoints=((CONTROLLER_LISTENER, f"n{voter_id}", CONTROLLER_PORT),)
            )
            for voter_id in (self._initial_nodes if founding else ())
        }
        disk.make_dir(METADATA_DIR)
        disk.replace_file(f"{METADATA_DIR}/{INITIAL_VOTERS_FILE}", encode_initial_voters(voters))

    def _directory_id(self, node_id: int, *, erasures: int) -> DirectoryId:
        """Returns a directory id that stays the same if a crash forces the format to be repeated, and changes if the disk is replaced."""
        if erasures == 0 and node_id in self._initial_nodes:
            return self._directory_ids[node_id]
        return DirectoryId(random_id(random.Random(f"{self._seed}/disk/{node_id}/{erasures}")))

    def _format(self, node_id: int, path: str, disk: Disk) -> None:
        """Writes meta.properties to a log directory, unless it is already formatted or has failed. A replaced directory gets a new id."""
        try:
            if read_meta_properties(disk, path) is not None:
                return
            disk.make_dir(path)
        except DiskError:
            return
        rng = self._directory_rngs.setdefault((node_id, path), random.Random(f"{self._seed}/directory/{node_id}/{path}"))
        meta = MetaProperties(node_id=NodeId(node_id), directory_id=DirectoryId(random_id(rng)), cluster_id=self.cluster_id)
        write_meta_properties(disk, path, meta)

    def _config(self, node_id: int, *, is_initial: bool) -> BrokerConfig:
        initial_nodes = self._initial_nodes
        quorum = (
            {"controller.quorum.voters": ",".join(f"{each}@n{each}:{CONTROLLER_PORT}" for each in initial_nodes)}
            if is_initial and not self._is_dynamic
            else {"controller.quorum.bootstrap.servers": ",".join(f"n{each}:{CONTROLLER_PORT}" for each in self._all_nodes)}
        )
        return config_from_properties(
            {
                "node.id": str(node_id),
                "process.roles": "broker,controller",
                "listeners": f"{CLIENT_LISTENER}://n{node_id}:{CLIENT_PORT},{CONTROLLER_LISTENER}://n{node_id}:{CONTROLLER_PORT}",
                "controller.listener.names": CONTROLLER_LISTENER,
                **quorum,
                "log.dirs": LOG_DIR,
                "offsets.topic.replication.factor": str(min(3, len(initial_nodes))),
                "offsets.topic.num.partitions": "2",
                "transaction.state.log.num.partitions": "2",
                "group.initial.rebalance.delay.ms": "0",
                "leader.rebalance.strategy": "preferred",  # the load balancing profiles set "load"
                **self._timeouts,
                "log.cleaner.enable": "false",  # only compaction profiles enable it; the others compare logs batch by batch
                **self._overrides,
            }
        )
