"""`Cluster.restore` and `Cluster.heal` undo the faults of the table. `tests/cluster/test_heal.py` has those of a cluster that lasts."""

from __future__ import annotations

import json

import pytest

from raftkafka.cluster.faults.journal import recorded_faults
from raftkafka.cluster.layout import node_in
from raftkafka.faults.kinds import Runtime, kinds_of
from raftkafka.testing import Cluster
from raftkafka.testing.plugin import Kafka
from tests.testing.test_cluster import send

pytestmark = pytest.mark.cluster

KINDS = kinds_of(Runtime.REAL)


def traces_of_faults(cluster: Cluster) -> list[str]:
    """Returns the faults in the journal, and the entries of the nodes' fault files that have an effect."""
    directory = cluster.log_path(1).parent.parent
    traces = [fault.text for fault in recorded_faults(directory)]
    for node_id in cluster.node_ids:
        path = node_in(directory, node_id).faults_path
        traces += [key for key in (json.loads(path.read_text()) if path.exists() else ()) if not key.endswith("resets")]
    return traces


@pytest.mark.parametrize("name", [name for name, kind in KINDS.items() if kind.is_network_fault])
def test_heal_removes_every_network_fault(kafka: Kafka, name: str) -> None:
    kafka.topic()
    kafka.cluster.inject(name)
    assert traces_of_faults(kafka.cluster)
    kafka.cluster.heal()
    assert (kafka.cluster.active_faults(), traces_of_faults(kafka.cluster)) == ([], [])


@pytest.mark.parametrize("name", [name for name, kind in KINDS.items() if kind.alters_responses])
def test_restore_removes_every_rule(kafka: Kafka, name: str) -> None:
    topic = kafka.topic()
    fault = kafka.cluster.inject(name)
    kafka.cluster.restore()
    send(kafka.bootstrap, topic, "a")
    assert (fault.count, kafka.cluster.active_faults()) == (0, [])


def test_lasting_fault_stays_in_the_journal_until_it_is_undone(kafka: Kafka) -> None:
    kafka.cluster.inject("wall-clock-jump n1 100 ms").remove()
    assert traces_of_faults(kafka.cluster) == ["shift by +100 ms the wall clock of node 1", "clock_offset_ms"]
    kafka.cluster.restore()
    assert traces_of_faults(kafka.cluster) == []
