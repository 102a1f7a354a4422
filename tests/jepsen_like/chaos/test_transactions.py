"""A transactional session of the workload neither ends the run nor hangs after a fault, and avoids the known bugs of librdkafka."""

from __future__ import annotations

import contextlib
import gc
import itertools
import threading
import time
from collections.abc import Iterator
from typing import Any
from unittest import mock

import attrs
import pytest
from confluent_kafka import Producer, TopicPartition
from confluent_kafka.admin import AdminClient

from jepsen_like.chaos.clients.keys import TOPIC, key_of
from jepsen_like.chaos.clients.session import CLOSING_THREAD
from jepsen_like.chaos.clients.transactions import GROUP, TransactionalSession
from jepsen_like.chaos.clients.tuning import DEFAULT_TIMEOUTS
from jepsen_like.chaos.clients.worker import ClientKind, ClientTask, Target, UniqueNumbers, WorkerContext, WorkloadSettings
from jepsen_like.chaos.recording import OperationLog
from jepsen_like.history import OpType
from raftkafka.cluster.waiting import wait_until
from raftkafka.testing import Cluster
from tests.balancing import NO_BALANCING
from tests.cluster.unstable_offsets import open_offset_transaction

pytestmark = pytest.mark.cluster


def context_of(cluster: Cluster, recording: OperationLog, *, first: int = 1, **fields: Any) -> WorkerContext:
    """Returns the context of a client whose process numbers begin at `first`. `fields` replace those of its task."""
    target = Target(client=cluster.confluent_config(), ports={}, directory="", topic=TOPIC)
    task = ClientTask(kind=ClientKind.READ_BACK, seed=1, target=target, settings=WorkloadSettings(), first=first, step=1)
    numbers = UniqueNumbers(values=itertools.count(first), processes=itertools.count(first))
    return WorkerContext(task=attrs.evolve(task, **fields), numbers=numbers, recording=recording, stop=threading.Event())


@contextlib.contextmanager
def open_session(cluster: Cluster, recording: OperationLog, protocol: str = "classic") -> Iterator[TransactionalSession]:
    session = TransactionalSession(context_of(cluster, recording), transactional_id="shared", protocol=protocol, tuning=DEFAULT_TIMEOUTS)
    try:
        assert session.open()
        yield session
    finally:
        session.crash()


def wait_until_closed() -> None:
    wait_until(lambda: all(each.name != CLOSING_THREAD for each in threading.enumerate()), what="the clients are closed")


def count_producers() -> int:
    gc.collect()
    return sum(type(each) is Producer for each in gc.get_objects())


def test_transaction_fails_if_the_producer_is_fenced_while_it_flushes() -> None:
    """In a run, the coordinator fences a producer whose transaction times out during a network partition."""
    producers_before = count_producers()
    recording = mock.Mock(OperationLog)
    with Cluster(nodes=1) as cluster:
        cluster.create_topic("records", partitions=4)
        context = context_of(cluster, recording)
        fenced = TransactionalSession(context, transactional_id="shared")
        successor = TransactionalSession(context, transactional_id="shared")
        try:
            assert fenced.open() and successor.open()
            fenced.write([(key_of(partition), partition) for partition in range(4)], aborts=False)
        finally:
            fenced.crash()
            successor.crash()
            wait_until_closed()
    assert fenced.broken
    assert count_producers() <= producers_before, "a producer that survives creates its topics in the next cluster on its port"
    assert [call.args[0] for call in recording.complete.call_args_list] == [OpType.FAIL]


def test_producer_is_not_reused_after_an_abort_with_an_unacknowledged_record() -> None:
    recording = mock.Mock(OperationLog)
    with Cluster(nodes=1) as cluster:
        cluster.create_topic("records", partitions=1)
        with open_session(cluster, recording) as session:
            session.write([(key_of(0), 1)], aborts=True)
            assert not session.broken
            with cluster.inject_error("Produce", "TOPIC_AUTHORIZATION_FAILED", times=1):
                session.write([(key_of(0), 2)], aborts=False)
            assert session.broken
        wait_until_closed()
    assert [call.args[0] for call in recording.complete.call_args_list] == [OpType.FAIL, OpType.FAIL]


def copy_until(session: TransactionalSession, recording: mock.Mock, key: str) -> list[int]:
    """Copies until a transaction has committed records of `key`, and returns their offsets."""

    def copy() -> list[int]:
        session.copy([], aborts=False)
        kind, _, _, ((_, read), *_), _ = recording.complete.call_args.args
        return [offset for offset, _ in read.get(key, ())] if kind is OpType.OK else []

    return wait_until(copy, what=f"a committed copy of {key}")


@pytest.mark.parametrize("protocol", ["classic", "consumer"])
def test_copier_resumes_at_its_committed_offset_after_a_false_offset_reset(protocol: str) -> None:
    """librdkafka resets an offset if it gets UNSTABLE_OFFSET_COMMIT, and the assignment has changed since its request."""
    recording = mock.Mock(OperationLog)
    with Cluster(nodes=1) as cluster:
        cluster.create_topic("records", partitions=1)
        with open_session(cluster, recording, protocol) as session:
            session.write([(key_of(0), 1)], aborts=False)
            assert copy_until(session, recording, key_of(0)) == [0]
            with open_offset_transaction(cluster.confluent_config(), f"records-{GROUP}", TopicPartition("records", 0, 1)):
                for _ in range(2):
                    session._rewind()
                    time.sleep(1)  # librdkafka repeats its OffsetFetch request in the background
            session.write([(key_of(0), 2)], aborts=False)
            assert copy_until(session, recording, key_of(0)) == [2]
        wait_until_closed()


@pytest.mark.parametrize("protocol", ["classic", "consumer"])
def test_copier_continues_at_the_log_start_if_its_committed_offset_was_deleted(protocol: str) -> None:
    recording = mock.Mock(OperationLog)
    with Cluster(nodes=1) as cluster:
        cluster.create_topic("records", partitions=1)
        with open_session(cluster, recording, protocol) as session:
            session.write([(key_of(0), 1)], aborts=False)
            assert copy_until(session, recording, key_of(0)) == [0]
            session.write([(key_of(0), 2), (key_of(0), 3)], aborts=False)
            admin = AdminClient(cluster.confluent_config())
            for deletion in admin.delete_records([TopicPartition("records", 0, 3)]).values():
                deletion.result(60)
            session._rewind()
            assert copy_until(session, recording, key_of(0)) == [3]
        wait_until_closed()


@pytest.mark.long
def test_steady_copier_continues_after_the_group_coordinator_has_stopped() -> None:
    recording = mock.Mock(OperationLog)

    def copy_one(session: TransactionalSession) -> None:
        recording.reset_mock()
        session.write([(key_of(0), 1)], aborts=False)
        while not any(call.args[0] is OpType.OK and "offsets" in str(call.args[3]) for call in recording.complete.call_args_list):
            assert not session.broken
            session.copy([], aborts=False)

    with Cluster(settings={**NO_BALANCING, "offsets.topic.num.partitions": 1, "transaction.state.log.num.partitions": 1}) as cluster:
        cluster.create_topic("records", partitions=1)
        with open_session(cluster, recording) as session:
            copy_one(session)
            coordinator = cluster.leader_of("__consumer_offsets")
            # The next write then makes the producer learn that this broker has left, before it sends offsets again.
            cluster.elect_leader(coordinator, "records")
            cluster.elect_leader(coordinator % 3 + 1, "__transaction_state")
            copy_one(session)
            cluster.stop(coordinator)
            copier = threading.Thread(target=copy_one, args=(session,), daemon=True)  # because librdkafka can block it forever
            copier.start()
            wait_until(lambda: not copier.is_alive(), what="a committed copy")
            assert not session.broken
        wait_until_closed()
