"""The clean shutdown marker across a shutdown and a startup."""

from __future__ import annotations

import random

from raftkafka.base.disk import Persist
from raftkafka.base.errors import DiskError
from raftkafka.base.ids import DirectoryId, NodeId
from raftkafka.broker.config.loader import config_from_properties
from raftkafka.broker.effects import Halt, NodeEffect
from raftkafka.broker.node import BrokerNode
from raftkafka.simulation.disk import SimDisk
from raftkafka.storage.checkpoints import CLEAN_SHUTDOWN_FILE, decode_clean_shutdown, encode_clean_shutdown
from raftkafka.storage.directories.meta_properties import MetaProperties
from tests.broker.one_node import CLUSTER_ID, PROPERTIES, START_MS

MARKER = f"data/{CLEAN_SHUTDOWN_FILE}"
WITHOUT_OTHERS = {**PROPERTIES, "controller.quorum.voters": "1@127.0.0.1:9093,2@127.0.0.1:9193,3@127.0.0.1:9293"}


def node_on(disk: SimDisk) -> BrokerNode:
    """Starts a node that cannot reach any other voter."""
    meta = MetaProperties(node_id=NodeId(1), directory_id=DirectoryId(b"d" * 16), cluster_id=CLUSTER_ID)
    node = BrokerNode(config=config_from_properties(WITHOUT_OTHERS), disk=disk, rng=random.Random(1), meta=meta)
    node.start(START_MS, START_MS)
    return node


def stopped_cleanly_in(epoch: int) -> SimDisk:
    disk = SimDisk()
    disk.make_dir("data")
    disk.replace_file(MARKER, encode_clean_shutdown(epoch))
    return disk


def process_pending(node: BrokerNode, disk: SimDisk) -> None:
    effects: list[NodeEffect] = node.process_pending(START_MS)
    while effects or node.next_deadline_ms() <= START_MS:
        for effect in effects:
            if isinstance(effect, Persist):
                disk.persist(effect)
                node.persisted(effect.token, START_MS)
        if node.next_deadline_ms() <= START_MS:
            node.tick(START_MS)
        effects = node.process_pending(START_MS)


def test_process_that_never_registered_restores_the_marker() -> None:
    """Otherwise a broker that is stopped again before the controllers are up would stop being an eligible leader replica (KIP-966)."""
    disk = stopped_cleanly_in(epoch=7)
    node = node_on(disk)
    process_pending(node, disk)
    assert disk.read_file(MARKER) == b""
    node.begin_shutdown(START_MS)
    process_pending(node, disk)
    assert node.stopped
    assert decode_clean_shutdown(disk.read_file(MARKER)) == 7


def test_node_halts_if_it_cannot_clear_the_marker_at_startup() -> None:
    disk = stopped_cleanly_in(epoch=7)
    node = node_on(disk)
    node.tick(START_MS)
    for effect in node.process_pending(START_MS):
        if isinstance(effect, Persist) and any(write.path == MARKER for write in effect.writes):
            node.persist_failed(effect.token, DiskError(MARKER, "I/O error"), START_MS)
    assert any(isinstance(effect, Halt) for effect in node.process_pending(START_MS))
