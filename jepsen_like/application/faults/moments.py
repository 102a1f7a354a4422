"""Recognizes the steps of an instance's work in the live observations."""

from __future__ import annotations

import math
import statistics
import time
from itertools import pairwise

import attrs

from jepsen_like.application.activity import moves_since, of_instance, since, uncommitted_partitions
from jepsen_like.application.observations import Observations, Request, Send
from raftkafka.protocol.api_keys import ApiKey

COMMIT_KEYS = (ApiKey.OFFSET_COMMIT, ApiKey.TXN_OFFSET_COMMIT)
_HELD_S = 0.8
"""A request that has had no response for this long is held back."""


@attrs.frozen(kw_only=True)
class Moments:
    """What an instance has done since a fault began.

    The brokers begin to hold back its requests one after another: the first at `began_s`, and the last by `since_s`.
    """

    instance: int
    began_s: float
    since_s: float

    def held_requests(self, seen: Observations, *api_keys: ApiKey) -> list[Request]:
        """Returns the instance's requests of these APIs that the brokers have held back."""
        held = []
        for request in of_instance(seen, self.instance, since(seen.requests, self.began_s)):
            # A client that waits for an earlier held request sends no further one, so the earlier one must count.
            is_unanswered = request.responded_s is None and time.time() > self.since_s + _HELD_S
            if request.api_key in api_keys and (request.at_s > self.since_s or is_unanswered):
                held.append(request)
        return held

    def has_fetched(self, seen: Observations) -> bool:
        return bool(of_instance(seen, self.instance, since(seen.deliveries, self.since_s)))

    def holds_uncommitted_records(self, seen: Observations) -> bool:
        """Whether the instance was the last to fetch some partition, and its group has not committed those records."""
        return bool(uncommitted_partitions(seen, self.instance))

    def has_moved_records_after(self, seen: Observations, begin_s: float) -> bool:
        return bool(of_instance(seen, self.instance, list(moves_since(seen, begin_s))))

    def has_committed_without_output(self, seen: Observations) -> bool:
        """Whether the instance has committed while one of its Produce requests was held back."""
        held = self.held_requests(seen, ApiKey.PRODUCE)
        return bool(held) and self.has_committed_after(seen, held[0].at_s)

    def has_committed_after(self, seen: Observations, begin_s: float) -> bool:
        """Whether the coordinator has accepted a commit, outside a transaction, that the instance sent after a time."""
        commits = of_instance(seen, self.instance, since(seen.commits, begin_s))
        return any(commit.is_accepted and not commit.is_transactional for commit in commits)

    def usual_commit_interval_s(self, seen: Observations) -> float:
        """Returns the median time between the instance's commits before the fault, or infinity if it had fewer than three."""
        commits = of_instance(seen, self.instance, seen.commits)
        times_s = sorted({commit.at_s for commit in commits if commit.is_accepted and commit.at_s < self.began_s})
        intervals_s = [after_s - before_s for before_s, after_s in pairwise(times_s)]
        return statistics.median(intervals_s) if len(intervals_s) > 1 else math.inf

    def has_rejoined(self, seen: Observations) -> bool:
        """Whether a member of the instance has got a new generation. Its events from before the fault show the old one."""
        events = of_instance(seen, self.instance, seen.member_events)
        for before, after in pairwise(events):
            if after.at_s > self.since_s and after.generation >= 0 and after.generation != before.generation:
                return True
        return False

    def has_fetched_after_commit(self, seen: Observations) -> bool:
        """Whether the instance has committed and then fetched, so that its next automatic commit is far away, or never commits."""
        if not seen.commits:
            return True
        commits = of_instance(seen, self.instance, since(seen.commits, self.since_s))
        return bool(commits) and bool(of_instance(seen, self.instance, since(seen.deliveries, commits[0].at_s)))

    def first_rejected_send(self, seen: Observations, topic: str | None) -> Send | None:
        """Returns the instance's first batch for the topic, or for any topic, that has failed."""
        for send in of_instance(seen, self.instance, since(seen.sends, self.began_s)):
            # With acks=0, a batch gets no error, and the broker just does not append it.
            has_failed = bool(send.error) or (not send.acks and send.at_s > self.since_s)
            if has_failed and topic in (None, send.partition.topic):
                return send
        return None
