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
from jepsen_like.application.live.watch import Watch
from jepsen_like.application.logs import Logs
from jepsen_like.application.observations import Observations, Partition, Process
from jepsen_like.application.processes.instances import Instance
from raftkafka.cluster.faults.active_fault import ActiveFault
from raftkafka.cluster.faults.conditions import Conditions
from raftkafka.protocol.api_keys import ApiKey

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
    last_batches = [sends[-1] for partition, sends in logs.stored.items() if partition in offsets]
    is_complete = all(offsets[send.partition] >= (send.offset or 0) + send.header.record_count for send in last_batches)
    return offsets if is_complete else {}


def await_final_offsets(fault: ActiveFault, watch: Watch) -> dict[Partition, int]:
    """Waits for the application's next commit, and returns `final_offsets`."""
    timeout_s = thresholds.MIN_AIM_S + thresholds.COMMIT_CHANCE_FACTOR * (watch.course.measured.commit_interval_s or 0.0)
    await_condition(fault, watch, lambda seen: bool(final_offsets(seen)), timeout_s, interval_s=_POLL_S)
    with watch.now() as seen:
        return final_offsets(seen)


def has_resumed_at(seen: Observations, process: Process, offsets: Mapping[Partition, int]) -> bool:
    """Returns whether a process has fetched its input, and only from these offsets on. A service may rebuild its state from older ones."""
    positions = activity.of_instance(seen, process.instance, activity.since(seen.positions, process.at_s))
    in_input = [position for position in positions if position.partition in offsets]
    return bool(in_input) and all(position.offset >= offsets[position.partition] for position in in_input)


def is_resetting(seen: Observations, process: Process, offsets: Mapping[Partition, int]) -> bool:
    """Returns whether a process has found no offset for a partition, which neither it nor another instance fetches yet."""
    lookups = activity.of_instance(seen, process.instance, activity.since(seen.lookups, process.at_s))
    hidden_s = {lookup.partition: lookup.at_s for lookup in lookups if lookup.offset < 0 and lookup.partition in offsets}
    fetched = set()
    for position in seen.positions:
        if position.partition not in hidden_s:
            continue
        lookup_s = hidden_s[position.partition]
        is_new = position.at_s > lookup_s
        has_continued = position.answered_s > lookup_s + _LONGEST_FETCH_S
        if is_new or has_continued:
            fetched.add(position.partition)
    return fetched != hidden_s.keys()


@contextlib.contextmanager
def expired(fault: ActiveFault, watch: Watch, instance: Instance, offsets: Mapping[Partition, int]) -> Iterator[None]:
    """Hides these offsets from an instance within the block, and then waits until it has reset its positions.

    If the old records returned before that, or the input continued, a correct consumer would repeat or skip records.
    """

    def has_reset(seen: Observations) -> bool:
        return not instance.poll() or not is_resetting(seen, instance.process, offsets)

    effect = {"expired_offsets": [[partition.topic, partition.number, offset] for partition, offset in offsets.items()]}
    fault.hold(rules_for(fault, instance, [ApiKey.OFFSET_FETCH, ApiKey.LIST_OFFSETS], effect))
    yield
    fault.hold(rules_for(fault, instance, [ApiKey.LIST_OFFSETS], effect))
    time.sleep(thresholds.IN_FLIGHT_S)
    await_condition(fault, watch, has_reset, thresholds.RECOVERY_LIMIT_S, interval_s=_POLL_S)
    fault.hold(Conditions())
