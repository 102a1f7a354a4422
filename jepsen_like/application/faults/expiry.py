"""Lets an instance start as it would after a long stop, when its group's offsets and the processed input have expired.

Most consumers send ListOffsets only while their group has no offsets, so an ordinary restart does not test that request. The brokers only
alter their responses (`raftkafka.server.injected_offsets`), because `--verify` and the later trials may still need the input.
"""

from __future__ import annotations

import contextlib
import time
from collections.abc import Iterator, Mapping

from jepsen_like.application import activity, thresholds
from jepsen_like.application.faults.aiming import await_condition, rules_for
from jepsen_like.application.live.flow import Flow
from jepsen_like.application.live.watch import Watch
from jepsen_like.application.logs import Logs
from jepsen_like.application.observations import Observations, Partition, Process
from jepsen_like.application.processes.instances import Instance
from raftkafka.cluster.faults.active_fault import ActiveFault
from raftkafka.cluster.faults.conditions import Conditions
from raftkafka.cluster.layout import ClusterError
from raftkafka.protocol.api_keys import ApiKey

KIND = "expire-offsets"
_LONGEST_FETCH_S = 10.0
"""The former owner of a partition may get the response to its last Fetch request this much later."""
_POLL_S = 0.5


def final_offsets(seen: Observations) -> dict[Partition, int]:
    """Returns the committed offsets of the input, or none unless a single group reads it and has committed all of it."""
    logs = Logs(seen)
    partitions = {send.partition for send in seen.inputs}
    commits = [commit for commit in logs.commits if commit.partition in partitions]
    if len({commit.group for commit in commits}) != 1:
        return {}
    offsets = {commit.partition: commit.offset for commit in commits}
    is_complete = all(offset >= logs.offsets(partition).end_offset for partition, offset in offsets.items())
    return offsets if is_complete else {}


def reads_old_input(seen: Observations, process: Process, offsets: Mapping[Partition, int]) -> bool | None:
    """Returns whether a process has fetched input before these offsets, as it may to rebuild a state, or None if it has fetched none."""
    positions = activity.of_instance(seen, process.instance, activity.since(seen.positions, process.at_s))
    in_input = [position for position in positions if position.partition in offsets]
    if not in_input:
        return None
    return any(position.offset < offsets[position.partition] for position in in_input)


def resetting_partitions(seen: Observations, process: Process, offsets: Mapping[Partition, int]) -> set[Partition]:
    """Returns the partitions for which a process has found no offset, and which neither it nor another instance fetches yet."""
    lookups = activity.of_instance(seen, process.instance, activity.since(seen.lookups, process.at_s))
    hidden_s = {lookup.partition: lookup.at_s for lookup in lookups if lookup.offset < 0 and lookup.partition in offsets}
    fetched = set()
    for position in seen.positions:
        if position.partition not in hidden_s or position.offset < offsets[position.partition]:
            continue
        lookup_s = hidden_s[position.partition]
        is_new = position.at_s > lookup_s
        has_continued = position.answered_s > lookup_s + _LONGEST_FETCH_S
        if is_new or has_continued:
            fetched.add(position.partition)
    return hidden_s.keys() - fetched


class Expiry:
    """The steps of the fault. It waits for a reset as long as for a recovery."""

    def __init__(self, watch: Watch, flow: Flow | None, *, max_outage_s: float | None) -> None:
        self.needs_old_input: bool | None = None
        """Whether the application reads its input again in an ordinary restart, or None until a restart has shown that."""
        self._watch = watch
        self._flow = flow
        self._limit_s = thresholds.RECOVERY_LIMIT_S if max_outage_s is None else max_outage_s

    def await_final_offsets(self, fault: ActiveFault) -> dict[Partition, int]:
        """Waits for the application's next commit, and returns its offsets. Raises `ClusterError` if they must not expire."""
        if self._flow is None or not self._flow.pacer.is_paused:
            raise ClusterError("it needs a pause of the input. Put the line `trial load=idle` before it.")
        if self.needs_old_input:
            raise ClusterError("the application may need its old input, because it did not resume at its committed offsets.")
        timeout_s = thresholds.MIN_AIM_S + thresholds.COMMIT_CHANCE_FACTOR * (self._watch.course.measured.commit_interval_s or 0.0)
        await_condition(fault, self._watch, lambda seen: bool(final_offsets(seen)), timeout_s, interval_s=_POLL_S)
        with self._watch.now() as seen:
            offsets = final_offsets(seen)
        if not offsets:
            raise ClusterError("the application has not committed all its input, or several groups read it.")
        return offsets

    @contextlib.contextmanager
    def hiding(self, fault: ActiveFault, instance: Instance, offsets: Mapping[Partition, int]) -> Iterator[None]:
        """Hides these offsets from an instance within the block, and then waits until it has reset its positions.

        If the old records returned before that, a correct consumer would repeat them.
        """
        text = fault.record.text

        def show_progress(seen: Observations) -> bool:
            """Names the awaited partition in the progress line, and returns whether the wait is over."""
            partitions = resetting_partitions(seen, instance.process, offsets)
            if partitions:
                fault.record.text = f"{text}; waiting up to {self._limit_s:g} s for it to fetch {min(partitions)}"
            return not partitions or not instance.poll()

        effect = {"expired_offsets": [[partition.topic, partition.number, offset] for partition, offset in offsets.items()]}
        fault.hold(rules_for(fault, instance, [ApiKey.OFFSET_FETCH, ApiKey.LIST_OFFSETS, ApiKey.FETCH], effect))
        yield
        fault.hold(rules_for(fault, instance, [ApiKey.LIST_OFFSETS, ApiKey.FETCH], effect))
        time.sleep(thresholds.IN_FLIGHT_S)
        await_condition(fault, self._watch, show_progress, self._limit_s, interval_s=_POLL_S)
        fault.record.text = text
        fault.hold(Conditions())
