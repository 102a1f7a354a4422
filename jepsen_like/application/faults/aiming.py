"""Waits for the step of an instance's work at which a fault is aimed.

A signal alone would come milliseconds too late. So the brokers first hold back the request that would end the step, as a stalled network
would, and the signal follows when that request arrives:

    fetch            its output and its commits are held back, so that it has fetched records in hand
    output           its commits are held back, so that the output is written but not committed
    commit           its output is held back until it commits anyway; without output to Kafka, the commit's response is delayed
    transaction      the end of its transaction is held back
    rebalance        an instance restarts with uncommitted records, and the new assignment is held back

Holding a request would keep an instance out of the other two moments, so they hold nothing back:

    handler          a random time after it has fetched a burst of input
    unacknowledged   as soon as the capture shows that it has committed an input whose output is not acknowledged

Every wait is derived from how often the application was measured to commit and to produce. A wait for the end of a batch
continues while the instance works off a backlog.
"""

from __future__ import annotations

import math
import time
from collections.abc import Callable, Mapping, Sequence

from jepsen_like.application import activity, thresholds
from jepsen_like.application.faults.moments import COMMIT_KEYS, Moments
from jepsen_like.application.live.flow import Flow
from jepsen_like.application.live.listeners import listener_of
from jepsen_like.application.live.watch import Watch
from jepsen_like.application.observations import Observations
from jepsen_like.application.processes.instances import Instance
from raftkafka.base.errors import ErrorCode
from raftkafka.cluster.faults.active_fault import ActiveFault
from raftkafka.cluster.faults.conditions import Conditions, ResponseRule
from raftkafka.cluster.faults.network_faults import counter_file, extra_rule_id
from raftkafka.cluster.waiting import poll_until
from raftkafka.protocol.api_keys import ApiKey

_PRECISE_POLL_S = 0.01
_POLL_S = 0.1
_HANDLER_WINDOW_S = (0.05, 2.0)
"""The shortest and the longest period after a fetch within which a kill is aimed at the handler."""


def await_condition(
    fault: ActiveFault, watch: Watch, condition: Callable[[Observations], bool], timeout_s: float, *, interval_s: float = _POLL_S
) -> bool:
    """Waits in a fault's thread. Returns false on timeout, or if the run has cancelled the fault."""

    def is_met() -> bool:
        with watch.now() as seen:
            return condition(seen)

    poll_until(lambda: fault.cancelled.is_set() or is_met(), timeout_s=timeout_s, interval_s=interval_s)
    return is_met()


def rules_for(fault: ActiveFault, instance: Instance, api_keys: Sequence[ApiKey], effect: Mapping[str, object]) -> Conditions:
    """Returns the rules with which every broker applies an effect to one instance's requests of these APIs."""
    fields = {**effect, "listeners": [listener_of(instance.number)], "tally": str(counter_file(fault))}
    rules = {}
    for api_key in api_keys:
        rule_id = extra_rule_id(fault, api_key)
        rules[rule_id] = ResponseRule(nodes=frozenset(fault.nodes.node_ids), fields={"api_key": int(api_key), **fields})
    return Conditions(rules=rules)


def _commit_chance_s(commit_interval_s: float) -> float:
    """Returns how long it takes to see that an instance does not commit."""
    return thresholds.COMMIT_CHANCE_S + thresholds.COMMIT_CHANCE_FACTOR * commit_interval_s


class Aim:
    """The aim of one fault at one instance. Each `await_` method returns whether its moment has come.

    The brokers close the connection of a held request after `held_ms`. They keep holding requests back until `release`.
    """

    def __init__(self, fault: ActiveFault, instance: Instance, *, watch: Watch, flow: Flow | None, held_ms: int) -> None:
        self.deviation = ""
        """How the moment differs from the one that the fault has announced."""
        self._fault = fault
        self._instance = instance
        self._watch = watch
        self._flow = flow
        self._held_ms = held_ms
        measured = watch.course.measured
        self._measured = measured
        self._commit_chance_s = _commit_chance_s(measured.commit_interval_s or 0.0)
        self._timeout_s = max(thresholds.MIN_AIM_S, self._commit_chance_s) + (measured.send_interval_s or 0.0)
        self._produces = measured.send_interval_s is not None

    def await_moment(self, moment: str) -> bool:
        """Waits for one of the moments that need no other instance."""
        match moment:
            case "fetch":
                return self._await_fetched_records()
            case "output":
                return self._await_held(*COMMIT_KEYS)
            case "commit":
                return self._await_commit()
            case "transaction":
                return self._await_held(ApiKey.END_TXN)
            case "handler":
                return self._await_handler()
            case "unacknowledged":
                return self._await_exposure()
        raise AssertionError(f"the moment {moment} has no aim")

    def await_rebalance(self, restart: Callable[[], None], timeout_s: float) -> bool:
        """Holds back the instance's new assignment, calls `restart` to begin a rebalance, and waits until the instance has joined it."""
        moments = self._hold_back([ApiKey.SYNC_GROUP], self._dropped())
        restart()
        return self._await(moments.has_rejoined, timeout_s, interval_s=_POLL_S)

    def await_uncommitted_records(self) -> bool:
        """Waits until the instance has records to commit. A shutdown without any cannot show that the last commit fails."""
        if self._commit_chance_s > thresholds.MIN_AIM_S + thresholds.COMMIT_CHANCE_S:
            return True  # An application that commits so rarely nearly always has some.
        return self._await(self._moments_from_now().has_fetched_after_commit, self._timeout_s)

    def await_end_of_outage(self, topic: str | None, length_s: float) -> bool:
        """Rejects the instance's writes for `length_s`, and then until it has committed or has had the chance to. It may also exit."""
        moments = self._hold_back([ApiKey.PRODUCE], {"error": int(ErrorCode.NOT_ENOUGH_REPLICAS), "topic": topic})
        if not self._await(lambda seen: moments.first_rejected_send(seen, topic) is not None, self._timeout_s, interval_s=_POLL_S):
            return False
        first_rejection_s = time.time()
        self._await(lambda seen: False, length_s, interval_s=_POLL_S)
        # The first commit of the outage may cover only earlier inputs. One in its second half is likely to cover rejected ones.
        halfway_s = first_rejection_s + length_s / 2
        chance_left_s = halfway_s + self._commit_chance_s - time.time()
        if self._measured.commit_interval_s is not None:
            self._await(lambda seen: moments.has_committed_after(seen, halfway_s), chance_left_s, interval_s=_POLL_S)
        return not self._fault.cancelled.is_set()

    def release(self) -> None:
        """Lets the brokers handle the instance's requests normally again."""
        self._fault.hold(Conditions())

    def _await_fetched_records(self) -> bool:
        api_keys = (ApiKey.PRODUCE, *COMMIT_KEYS)
        moments = self._hold_back(api_keys, self._dropped())
        if activity.produces_steadily(self._measured):
            return self._await(lambda seen: bool(moments.held_requests(seen, *api_keys)), self._timeout_s)
        return self._await(moments.has_fetched, self._timeout_s)

    def _await_held(self, *api_keys: ApiKey) -> bool:
        moments = self._hold_back(api_keys, self._dropped())
        return self._await_after_backlog(moments, lambda seen: bool(moments.held_requests(seen, *api_keys)))

    def _await_commit(self) -> bool:
        if not self._produces:
            moments = self._hold_back(COMMIT_KEYS, {"late_ms": self._held_ms})
            return self._await_after_backlog(moments, lambda seen: bool(moments.held_requests(seen, *COMMIT_KEYS)))
        moments = self._hold_back([ApiKey.PRODUCE], self._dropped())
        if not self._await(lambda seen: bool(moments.held_requests(seen, ApiKey.PRODUCE)), self._timeout_s):
            return False
        has_measured_commits = self._measured.commit_interval_s is not None
        if self._await(moments.has_committed_without_output, self._commit_chance_s if has_measured_commits else self._timeout_s):
            return True
        # The application was right not to commit, if the run has waited for long enough to know that.
        self.deviation = "while its output was held back, during which it did not commit"
        with self._watch.now() as seen:  # The measurement leaves out a group that never reads its offsets, such as Flink's.
            was_commit_due = has_measured_commits or _commit_chance_s(moments.usual_commit_interval_s(seen)) <= self._timeout_s
        return was_commit_due and not self._fault.cancelled.is_set()

    def _await_handler(self) -> bool:
        moments = self._moments_from_now()
        if self._flow is not None:
            self._flow.pacer.burst()
        if not self._await(moments.has_fetched, self._timeout_s):
            # An instance that does not fetch while it handles a long batch is inside its handler already.
            return self._is_working_off_backlog(moments)
        shortest_s, longest_s = _HANDLER_WINDOW_S
        window_s = min(longest_s, max(shortest_s, 2 * (self._measured.handling_s or 0.0)))
        return not self._fault.cancelled.wait(self._fault.rng.uniform(0, window_s))

    def _await_exposure(self) -> bool:
        flow = self._flow
        if flow is None:
            return False
        began_s = time.time()
        number = self._instance.number
        searched_commit_count = 0

        def search_new_commits(seen: Observations) -> bool:
            """Returns whether a commit has exposed an input."""
            nonlocal searched_commit_count
            commits = activity.of_instance(seen, number, activity.since(seen.commits, began_s))
            commit_count = sum(commit.is_accepted for commit in commits)
            if commit_count == searched_commit_count:  # Only a new commit can expose an input, and the search is slow.
                return False
            searched_commit_count = commit_count
            exposures = flow.exposures(seen, since_s=began_s - self._timeout_s)
            return any(exposure.instance == number and exposure.acknowledged_s == math.inf for exposure in exposures)

        return self._await(search_new_commits, 2 * self._timeout_s)

    def _await_after_backlog(self, moments: Moments, condition: Callable[[Observations], bool]) -> bool:
        """Waits for a step at the end of a batch, and keeps waiting while the instance is working off that batch."""
        deadline_s = time.monotonic() + thresholds.LONGEST_BATCH_S
        while not self._await(condition, self._timeout_s):
            if time.monotonic() > deadline_s or not self._is_working_off_backlog(moments):
                return False
        return True

    def _is_working_off_backlog(self, moments: Moments) -> bool:
        """Returns whether the instance has fetched records in hand, and has made progress during the last wait."""
        if self._fault.cancelled.is_set() or self._instance.has_failed:
            return False
        recent_s = time.time() - self._timeout_s
        has_output_grown = self._flow is not None and self._flow.last_arrival_s(sent_until_s=math.inf) > recent_s
        with self._watch.now() as seen:
            has_progressed = has_output_grown or moments.has_moved_records_after(seen, recent_s)
            return has_progressed and moments.holds_uncommitted_records(seen)

    def _await(self, condition: Callable[[Observations], bool], timeout_s: float, *, interval_s: float = _PRECISE_POLL_S) -> bool:
        """Waits for a condition, but no longer than the instance runs."""
        has_come = False

        def look(seen: Observations) -> bool:
            """Notes whether the condition has come, and returns whether the wait is over."""
            nonlocal has_come
            has_come = has_come or condition(seen)
            return has_come or self._instance.has_failed

        await_condition(self._fault, self._watch, look, timeout_s, interval_s=interval_s)
        return has_come

    def _dropped(self) -> Mapping[str, object]:
        """Returns the effect of a rule that neither executes a request nor responds to it."""
        return {"late_ms": self._held_ms, "lost": True}

    def _moments_from_now(self) -> Moments:
        now_s = time.time()
        return Moments(instance=self._instance.number, began_s=now_s, since_s=now_s)

    def _hold_back(self, api_keys: Sequence[ApiKey], effect: Mapping[str, object]) -> Moments:
        """Makes every broker apply an effect to this instance's requests of the given APIs."""
        began_s = time.time()
        self._fault.hold(rules_for(self._fault, self._instance, api_keys, effect))
        return Moments(instance=self._instance.number, began_s=began_s, since_s=time.time())
