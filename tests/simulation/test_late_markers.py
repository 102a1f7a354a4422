"""A late or repeated copy of a transaction marker never ends the next transaction of a producer that keeps its epoch.

Each path takes a copy out of the network, lets the transaction complete in another way, and delivers the copy during the next transaction.
It also runs with the safety rule disabled, which shows that the path is a real hazard and that the invariants notice it.
"""

from __future__ import annotations

from collections.abc import Callable

import pytest

from raftkafka.base.errors import ErrorCode
from raftkafka.base.ids import TopicPartition
from raftkafka.base.rules import Rule
from raftkafka.broker.coordinators.marker_stamps import MarkerStamper
from raftkafka.broker.coordinators.transaction_bridge import TIMEOUT_MS
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.protocol.messages.delete_topics import DeleteTopicsRequest, DeleteTopicState
from raftkafka.protocol.messages.write_txn_markers import WritableTxnMarker
from raftkafka.simulation.world import Violation
from raftkafka.transaction.markers import MarkerBatch, PendingCompletion
from raftkafka.transaction.values import Transaction, TransactionStatus
from tests.late_requests.coverage import covers
from tests.simulation.marker_cluster import OFFSETS, ORDERS, STATE, MarkerCluster

pytestmark = pytest.mark.slow

FIRST, SECOND = 11, 22
FAST_EXPIRY = {"producer.id.expiration.ms": "1000", "log.retention.check.interval.ms": "500"}
WITHOUT_RULE = (Rule.REJECT_LATE_MARKERS,)

Path = Callable[[MarkerCluster], None]


def leader_moves(cluster: MarkerCluster) -> None:
    cluster.elect(cluster.target, cluster.away)


def leader_moves_to_the_coordinator(cluster: MarkerCluster) -> None:
    cluster.elect(cluster.target, cluster.coordinator)


def leadership_returns(cluster: MarkerCluster) -> None:
    cluster.elect(cluster.target, cluster.away)
    cluster.wait_for_completion()
    cluster.elect(cluster.target, cluster.home)


def request_times_out(cluster: MarkerCluster) -> None:
    leader_epoch = cluster.registration(cluster.target).leader_epoch
    cluster.wait_for_completion()
    assert cluster.registration(cluster.target).leader_epoch == leader_epoch


def leader_is_fenced(cluster: MarkerCluster) -> None:
    cluster.world.machines[cluster.home].pause()
    cluster.wait_until(lambda: cluster.leader(cluster.target) != cluster.home)
    cluster.wait_for_completion()
    cluster.world.machines[cluster.home].resume()
    cluster.elect(cluster.target, cluster.home)


def leader_restarts(cluster: MarkerCluster) -> None:
    """The process that appended the completing copy exits, and its successor remembers no position."""
    cluster.wait_for_completion()
    cluster.world.machines[cluster.home].kill()
    cluster.world.machines[cluster.home].start()
    cluster.wait_until(lambda: cluster.leader(cluster.target) != cluster.home)
    cluster.elect(cluster.target, cluster.home)


def coordinator_reloads(cluster: MarkerCluster) -> None:
    """The coordinator loads its log again in the same coordinator epoch, as it does after an unexpected exception."""
    runtime = cluster.components(cluster.coordinator).transactions._runtime
    leader_epoch = cluster.registration(STATE).leader_epoch
    runtime.resigned(0, runtime.now)
    runtime.elected(0, leader_epoch, runtime.now)


def coordinator_moves(cluster: MarkerCluster) -> None:
    """The coordinator epoch in the producer's state would reject the copy, so that state must expire."""
    cluster.elect(STATE, cluster.away)
    cluster.wait_for_completion()
    cluster.world.run_for(3_000)


def coordinator_moves_to_the_leader(cluster: MarkerCluster) -> None:
    cluster.elect(STATE, cluster.home)
    cluster.wait_for_completion()
    cluster.world.run_for(3_000)


def coordinator_restarts(cluster: MarkerCluster) -> None:
    """The new process counts its sequence numbers from 0 again."""
    cluster.world.machines[cluster.coordinator].kill()
    cluster.world.machines[cluster.coordinator].start()
    cluster.wait_until(lambda: cluster.leader(STATE) != cluster.coordinator)
    cluster.elect(STATE, cluster.coordinator)
    cluster.wait_for_completion()
    cluster.world.run_for(3_000)


PATHS: list[Path] = [
    leader_moves,
    leader_moves_to_the_coordinator,
    leadership_returns,
    request_times_out,
    leader_is_fenced,
    leader_restarts,
    coordinator_reloads,
]
PATHS_WITH_EXPIRY: list[Path] = [coordinator_moves, coordinator_moves_to_the_leader, coordinator_restarts]
each_path = pytest.mark.parametrize("path", PATHS + PATHS_WITH_EXPIRY, ids=lambda path: path.__name__)
each_target = pytest.mark.parametrize("target", [ORDERS, OFFSETS], ids=["records", "offsets"])


def end_first_transaction(cluster: MarkerCluster, *, commits: bool, also_arrives: bool = False) -> None:
    cluster.write(FIRST)
    cluster.take_next_copy(also_arrives=also_arrives)
    cluster.end(commits=commits)
    cluster.wait_until(lambda: bool(cluster.copies))


def deliver_during_second_transaction(cluster: MarkerCluster, *, commits: bool) -> list[int]:
    """Delivers the copies while the second transaction is open, and returns the committed values after it has ended."""
    cluster.wait_for_completion()
    cluster.write(SECOND)
    assert all(cluster.deliver_copies()), "a late copy was accepted"
    cluster.end(commits=commits)
    return cluster.committed_values()


def run_path(path: Path, target: TopicPartition, *, first_commits: bool, disabled: tuple[Rule, ...] = ()) -> list[int]:
    cluster = MarkerCluster(target, disabled=disabled, properties=FAST_EXPIRY if path in PATHS_WITH_EXPIRY else None)
    end_first_transaction(cluster, commits=first_commits)
    path(cluster)
    return deliver_during_second_transaction(cluster, commits=not first_commits)


@covers(ApiKey.WRITE_TXN_MARKERS)
@each_path
@each_target
def test_late_abort_marker_does_not_abort_the_next_transaction(path: Path, target: TopicPartition) -> None:
    assert run_path(path, target, first_commits=False) == [SECOND]


@each_target
def test_late_commit_marker_does_not_commit_the_next_transaction(target: TopicPartition) -> None:
    assert run_path(leadership_returns, target, first_commits=True) == [FIRST]


@each_path
@each_target
def test_late_marker_ends_the_next_transaction_without_the_rule(path: Path, target: TopicPartition) -> None:
    with pytest.raises(Violation, match="T6c"):
        run_path(path, target, first_commits=True, disabled=WITHOUT_RULE)


@each_target
def test_repeated_copy_does_not_end_the_next_transaction(target: TopicPartition) -> None:
    cluster = MarkerCluster(target)
    end_first_transaction(cluster, commits=False, also_arrives=True)
    assert deliver_during_second_transaction(cluster, commits=True) == [SECOND]


def test_late_copy_that_arrives_before_the_retry_is_harmless() -> None:
    cluster = MarkerCluster(ORDERS)
    end_first_transaction(cluster, commits=True)
    assert cluster.deliver_copies() == [ErrorCode.NONE]
    assert deliver_during_second_transaction(cluster, commits=False) == [FIRST]


def test_late_copy_does_not_end_a_transaction_in_a_recreated_topic() -> None:
    """The new partition has the same leader and leader epoch, and its leader has seen no later copy."""
    cluster = MarkerCluster(ORDERS)
    end_first_transaction(cluster, commits=False)
    cluster.call(cluster.away, ApiKey.DELETE_TOPICS, DeleteTopicsRequest(topics=[DeleteTopicState(name=ORDERS.topic)], timeout_ms=5_000))
    cluster.wait_for_completion()
    cluster.create_orders()
    assert cluster.copies[0].markers[0].topics[0].leader_epochs == [cluster.registration(ORDERS).leader_epoch]
    assert deliver_during_second_transaction(cluster, commits=True) == [SECOND]


def test_coordinator_that_missed_the_completion_sends_no_marker() -> None:
    """The first coordinator completes the transaction, but only in its own log. It is elected again after another one has led.

    A copy from that other coordinator would have a higher coordinator epoch and a higher leader epoch than the completing copy.
    """
    cluster = MarkerCluster(ORDERS)
    network, first, second = cluster.world.network, cluster.coordinator, cluster.home
    cluster.elect(STATE, first, followers=(second,))
    cluster.elect(ORDERS, cluster.away, followers=(second,))
    end_first_transaction(cluster, commits=False)
    cluster.world.run_for(TIMEOUT_MS - 50)  # the follower learns that the decision is committed, and the retry is not sent yet
    network.cut(first, second)
    network.cut(second, first)
    cluster.wait_for_completion()
    cluster.elect(ORDERS, second, followers=(cluster.away,))
    cluster.elect(ORDERS, cluster.away, followers=(second,))
    cluster.take_next_copy()
    cluster.elect(STATE, second, followers=(first,))
    cluster.world.run_for(50)
    assert cluster.transaction_status() is TransactionStatus.PREPARE_ABORT
    cluster.elect(STATE, first, followers=(second,))
    network.heal_all()
    assert deliver_during_second_transaction(cluster, commits=True) == [SECOND]


def short_leader_epochs(marker: WritableTxnMarker) -> None:
    marker.topics[0].leader_epochs = []


def negative_leader_epoch(marker: WritableTxnMarker) -> None:
    marker.topics[0].leader_epochs = [-1]


def future_leader_epoch(marker: WritableTxnMarker) -> None:
    marker.topics[0].leader_epochs[0] += 1


def unknown_coordinator(marker: WritableTxnMarker) -> None:
    marker.stamp.state_partition = 7


@pytest.mark.parametrize(
    ("change", "code"),
    [
        (short_leader_epochs, ErrorCode.INVALID_REQUEST),
        (negative_leader_epoch, ErrorCode.INVALID_REQUEST),
        (future_leader_epoch, ErrorCode.UNKNOWN_LEADER_EPOCH),
        (unknown_coordinator, ErrorCode.UNKNOWN_TOPIC_ID),
    ],
)
def test_marker_with_a_wrong_stamp_is_rejected(change: Callable[[WritableTxnMarker], None], code: ErrorCode) -> None:
    cluster = MarkerCluster(ORDERS)
    end_first_transaction(cluster, commits=True)
    change(cluster.copies[0].markers[0])
    assert cluster.deliver_copies() == [code]
    assert cluster.committed_values() == [FIRST]


def test_stamper_leaves_out_copies_whose_response_would_not_count() -> None:
    """The metadata may be ahead of the coordinator, and a marker may be rerouted before its batch is sent."""
    cluster = MarkerCluster(ORDERS)
    image = cluster.components(cluster.coordinator).services.image
    batch = MarkerBatch(cluster.registration(ORDERS).leader)
    completion = PendingCompletion(
        state_partition=0,
        coordinator_epoch=cluster.registration(STATE).leader_epoch,
        transactional_id="t",
        transaction=Transaction(producer_id=7, producer_epoch=0, timeout_ms=1, update_ms=0, status=TransactionStatus.PREPARE_ABORT),
        remaining={ORDERS: batch, OFFSETS: None},
    )
    batch.markers[completion] = [ORDERS, OFFSETS]
    (marker,) = MarkerStamper().request(batch, image).markers
    assert [topic.name for topic in marker.topics] == [ORDERS.topic]
    completion.coordinator_epoch -= 1
    assert MarkerStamper().request(batch, image).markers == []
