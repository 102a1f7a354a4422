"""Finds when the run itself blocked an instance, because a fault rejected, dropped, delayed or falsified its requests or their responses.

A block applies to all clients of the instance, because a thread that waits for one client does not call the others.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterator
from functools import cached_property

import attrs

from jepsen_like.application.checks.stalls.periods import Period, Periods, covered_s
from jepsen_like.application.observations import Observations, Request, grouped
from raftkafka.cluster.faults.interference import Interference
from raftkafka.protocol.api_keys import ApiKey


@attrs.frozen(kw_only=True)
class _Block:
    """Either one instance could not work, or no instance could use some nodes."""

    period: Period
    instance: int | None = None
    unusable_nodes: frozenset[int] = frozenset()


class Blocks:
    """All blocks of a run. They are computed on demand, because a run in progress asks only about its latest faults."""

    def __init__(self, seen: Observations) -> None:
        self._seen = seen
        self._by_interference: dict[int, list[_Block]] = {}
        """The key is the identity of the interference, because those of different times can be equal."""

    @cached_property
    def _interferences(self) -> Periods[Interference]:
        # A stall begins only after a fault of its instance.
        broker_faults = [fault for fault in self._seen.faults if fault.instance is None]
        interferences = [interference for fault in broker_faults for interference in fault.interferences]
        return Periods(interferences, lambda each: (each.at_s, each.until_s + each.delay_s))

    def blocked_s(self, begin_s: float, end_s: float, *, instance: int, node_id: int) -> float:
        """Returns for how much of a period the run kept an instance from working with a node."""
        blocks = []
        for interference in self._interferences.overlapping(begin_s, end_s):
            if id(interference) not in self._by_interference:
                self._by_interference[id(interference)] = list(_blocks_of(self._seen, interference))
            blocks += self._by_interference[id(interference)]
        periods = [block.period for block in blocks if block.instance == instance or node_id in block.unusable_nodes]
        return covered_s(periods, begin_s, end_s)


def _blocks_of(seen: Observations, interference: Interference) -> Iterator[_Block]:
    """A block lasts from the instance's first affected request until a retry could have succeeded."""
    if interference.api_key is None:
        yield _Block(period=(interference.at_s, interference.until_s), unusable_nodes=interference.nodes)
        return
    begin = bisect_left(seen.requests, interference.at_s, key=lambda request: request.at_s)
    end = bisect_left(seen.requests, interference.until_s, key=lambda request: request.at_s)
    matching = [request for request in seen.requests[begin:end] if _matches(seen, request, interference)]
    if not matching and interference.last_match_s is not None:
        # The brokers do not record every API, for example not OffsetForLeaderEpoch. The rule's counter does not tell who sent them.
        period = (interference.at_s, interference.last_match_s + interference.delay_s)
        yield _Block(period=period, unusable_nodes=interference.nodes)
    affected = matching[interference.skip :][: interference.times]
    for instance, requests in grouped(affected, lambda request: request.connection.instance).items():
        if interference.delay_s:
            # A delayed request succeeds, so the time between two of them is the client's own.
            yield from (_Block(period=(request.at_s, request.at_s + interference.delay_s), instance=instance) for request in requests)
        else:
            until_s = affected[-1].at_s if len(affected) == interference.times else interference.until_s
            yield _Block(period=(requests[0].at_s, until_s), instance=instance)


def _matches(seen: Observations, request: Request, interference: Interference) -> bool:
    if request.api_key != interference.api_key or request.connection.broker.node_id not in interference.nodes:
        return False
    if interference.client_id not in (None, seen.identity(request.client).client_id):
        return False
    # Only the topics of a Produce request are recorded.
    if interference.topic is None or request.api_key != ApiKey.PRODUCE:
        return True
    return any(partition.topic == interference.topic for partition in request.partitions)
