"""Aborts hanging transactions: those that are open in a partition and that no coordinator owns, so that no marker would ever arrive.

They come from brokers that did not verify transactional batches (`replication.transactional_produce`), and from coordinators whose log was
lost. Until they end, `read_committed` consumers cannot read past them.

Invariants
- A transaction is *late* when this leader has seen it open for longer than `transaction.max.timeout.ms`. Being late only starts a check.
- A late transaction is aborted only on proof: the coordinator of every partition of `__transaction_state` has confirmed that it owes this
  partition no marker for the producer (`transaction.ownership`). An error, a timeout, a missing coordinator and a broker too old to know
  the request prove nothing: the transaction is reported and stays open.
- The proof holds for the log as it was before the requests were sent. It is discarded if the producer has appended anything since, because
  those records may belong to a newer transaction, or if leadership has changed, because the log may have been truncated.
- Where nothing is open, the cost is one pass over the led partitions a minute.

Source: KIP-664, which leaves this to an operator (`kafka-transactions find-hanging`, `abort`).
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import NamedTuple

import attrs

from raftkafka.base.ids import NO_NODE, NodeId, PartitionKey, TopicPartition
from raftkafka.base.never import NEVER_MS
from raftkafka.base.observed import observed
from raftkafka.base.scheduler import CooperativeTask
from raftkafka.broker.components import Components
from raftkafka.broker.coordinators.marker_writes import write_markers
from raftkafka.coordinator.timers import Instant
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.protocol.messages.find_transaction_owners import FindTransactionOwnersRequest, FindTransactionOwnersResponse
from raftkafka.protocol.messages.write_txn_markers import (
    WritableTxnMarker,
    WritableTxnMarkerTopic,
    WriteTxnMarkersRequest,
    WriteTxnMarkersResponse,
)
from raftkafka.replication.leader import Leader
from raftkafka.replication.partition import Partition
from raftkafka.transaction.coordinator import TRANSACTIONS_TOPIC

LONGEST_INTERVAL_MS = 60_000
TIMEOUT_MS = 10_000
"""Longer than a coordinator waits for a commit: a request that times out closes the link, which also carries markers."""
SCAN_US = 2

Defer = Callable[[Callable[[Instant], None]], None]
"""Runs a function later in this step of the node, when no other component is in the middle of its work."""


class _Open(NamedTuple):
    """A transaction that is open in a partition."""

    key: PartitionKey
    producer_id: int
    first_offset: int


@attrs.define(eq=False)
class _Tracked:
    """Since when this leader has seen a transaction open, and the reason last reported for leaving it open."""

    place: TopicPartition
    since_ms: int
    reported: str = ""


class _Position(NamedTuple):
    """The state of an open transaction in the log. Every batch and marker of its producer changes it, and so does a new leader."""

    leader: Leader[Partition]
    producer_epoch: int
    coordinator_epoch: int
    last_offset: int


@attrs.define(eq=False)
class _Check:
    """One round of requests to all coordinators. `failure` says why the round proves nothing."""

    positions: dict[_Open, _Position]
    outstanding: int = 0
    owned: set[tuple[int, TopicPartition]] = attrs.field(factory=set)
    failure: str = ""


class HangingTransactions:
    """Watches the open transactions of the partitions that this node leads."""

    def __init__(self, components: Components, defer: Defer) -> None:
        self._components = components
        self._defer = defer
        self._max_timeout_ms = components.services.config.transaction_max_timeout_ms
        self._interval_ms = min(LONGEST_INTERVAL_MS, max(100, self._max_timeout_ms // 4))
        self._next_scan_ms = NEVER_MS if components.services.config.like_kafka else 0
        self._tracked: dict[_Open, _Tracked] = {}
        self._check: _Check | None = None

    def tick(self, now_ms: int) -> None:
        """Starts a scan when one is due."""
        if now_ms < self._next_scan_ms:
            return
        is_first, self._next_scan_ms = self._next_scan_ms == 0, now_ms + self._interval_ms
        if not is_first:
            self._components.scheduler.begin(self._scan(now_ms))

    def next_deadline_ms(self) -> int:
        return self._next_scan_ms

    def _scan(self, now_ms: int) -> CooperativeTask:
        """Tracks the open transactions, and starts a check if some are late."""
        found: dict[_Open, _Tracked] = {}
        for key, partition in list(self._components.replicas.hosted.items()):
            if partition.leader is not None:
                for producer_id, first_offset in partition.log.producers.open_transactions():
                    each = _Open(key, producer_id, first_offset)
                    found[each] = self._tracked.get(each) or _Tracked(TopicPartition(partition.topic, key.partition), now_ms)
            yield SCAN_US
        self._tracked = found
        late = [each for each, tracked in found.items() if now_ms - tracked.since_ms > self._max_timeout_ms + self._interval_ms]
        if late:
            self._defer(partial(self._start_check, late))

    def _start_check(self, late: list[_Open], instant: Instant) -> None:
        """Sends the late producer ids to all coordinators. A partition does not know the transactional id, so any of them
        may be the owner.
        """
        positions = {each: position for each in late if (position := self._position(each)) is not None}
        if self._check is not None or not positions:
            return
        coordinators = self._coordinators()
        if not coordinators or NO_NODE in coordinators:
            failure = f"a partition of {TRANSACTIONS_TOPIC} has no leader" if coordinators else f"{TRANSACTIONS_TOPIC} does not exist"
            self._finish(_Check(positions, failure=failure), instant)
            return
        check = self._check = _Check(positions, outstanding=len(coordinators))
        producer_ids = sorted({each.producer_id for each in positions})
        for node_id, state_partitions in coordinators.items():
            request = FindTransactionOwnersRequest(state_partitions=state_partitions, producer_ids=producer_ids)
            self._send(check, node_id, request, instant)

    def _coordinators(self) -> dict[NodeId, list[int]]:
        """Returns the partitions of `__transaction_state`, grouped by leader."""
        topic = self._components.services.image.topics.by_name.get(TRANSACTIONS_TOPIC)
        coordinators: dict[NodeId, list[int]] = {}
        for index, partition in topic.partitions.items() if topic is not None else ():
            coordinators.setdefault(partition.leader, []).append(index)
        return coordinators

    def _send(self, check: _Check, node_id: NodeId, request: FindTransactionOwnersRequest, instant: Instant) -> None:
        def done(response: FindTransactionOwnersResponse | None) -> None:
            self._defer(partial(self._on_response, check, node_id, response))

        if node_id == self._components.services.node_id:
            self._components.transactions.find_owners(request, done, instant)
        else:
            self._components.peers.send(node_id, ApiKey.FIND_TRANSACTION_OWNERS, request, done, deadline_ms=instant.now_ms + TIMEOUT_MS)

    def _on_response(self, check: _Check, node_id: NodeId, response: FindTransactionOwnersResponse | None, instant: Instant) -> None:
        check.outstanding -= 1
        if not check.outstanding:
            self._check = None
        if response is None:
            check.failure = f"the coordinator on broker {node_id} did not respond"
        elif response.error_code:
            check.failure = f"the coordinator on broker {node_id} responded with error code {int(response.error_code)}"
        else:
            check.owned.update((each.producer_id, TopicPartition(each.topic, each.partition)) for each in response.owned)
        if not check.outstanding:
            self._finish(check, instant)

    def _finish(self, check: _Check, instant: Instant) -> None:
        for each, position in check.positions.items():
            tracked = self._tracked.get(each)
            if tracked is None or self._position(each) != position:
                continue
            if (each.producer_id, tracked.place) in check.owned:
                self._report(each, tracked, "its coordinator has not finished it")
            elif check.failure:
                self._report(each, tracked, check.failure)
            else:
                self._abort(each, tracked.place, position, instant)

    def _position(self, each: _Open) -> _Position | None:
        """Returns the transaction's position, or None if it has ended or this node no longer leads the partition."""
        partition = self._components.replicas.partition(each.key)
        if partition is None or partition.leader is None:
            return None
        entry = partition.log.producers.get(each.producer_id)
        if entry is None or entry.transaction_first_offset != each.first_offset:
            return None
        last_offset = entry.batches[-1].last_offset if entry.batches else each.first_offset
        return _Position(partition.leader, entry.producer_epoch, entry.coordinator_epoch, last_offset)

    def _report(self, each: _Open, tracked: _Tracked, reason: str) -> None:
        if reason != tracked.reported:
            tracked.reported = reason
            where = str(tracked.place)
            self._components.emit(
                observed("late-transaction", partition=where, producer=each.producer_id, offset=each.first_offset, reason=reason)
            )

    def _abort(self, each: _Open, place: TopicPartition, position: _Position, instant: Instant) -> None:
        marker = WritableTxnMarker(
            producer_id=each.producer_id,
            producer_epoch=position.producer_epoch,
            coordinator_epoch=position.coordinator_epoch,
            topics=[WritableTxnMarkerTopic(name=place.topic, partition_indexes=[place.partition])],
        )
        write_markers(self._components.services, WriteTxnMarkersRequest(markers=[marker]), _ignore, instant=instant)
        if self._position(each) is None:
            self._components.emit(
                observed("hanging-transaction-aborted", partition=str(place), producer=each.producer_id, offset=each.first_offset)
            )


def _ignore(response: WriteTxnMarkersResponse) -> None:
    """Ignores the response. If the marker was rejected or lost, the next scan finds the transaction again."""
