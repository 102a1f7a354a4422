"""A transactional session of the workload records a fatal producer error as a failed transaction, so that the run continues."""

from __future__ import annotations

import functools
import threading
from unittest import mock

import pytest

from jepsen_like.chaos.recording import OperationLog
from jepsen_like.chaos.session import CLOSING_THREAD, key_of
from jepsen_like.chaos.transactions import TransactionalSession
from jepsen_like.history import OpType
from raftkafka.testing import Cluster
from tests.cluster.real_cluster import eventually

pytestmark = pytest.mark.cluster


def test_transaction_fails_if_the_producer_is_fenced_while_it_flushes() -> None:
    """In a run, the coordinator fences a producer whose transaction times out during a network partition."""
    recording = mock.Mock(OperationLog)
    with Cluster(nodes=1) as cluster:
        cluster.create_topic("records", partitions=4)
        session = functools.partial(
            TransactionalSession, transactional_id="shared", client=cluster.confluent_config(), topic="records", recording=recording
        )
        fenced, successor = session(process=1), session(process=2)
        try:
            assert fenced.open() and successor.open()
            fenced.write([(key_of(partition), partition) for partition in range(4)], aborts=False)
        finally:
            fenced.crash()
            successor.crash()
            eventually(lambda: all(each.name != CLOSING_THREAD for each in threading.enumerate()), what="the clients are closed")
    assert fenced.broken
    assert [call.args[0] for call in recording.complete.call_args_list] == [OpType.FAIL]
