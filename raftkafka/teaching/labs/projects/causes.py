"""Selects the few steps of a run that best explain a failing step.

A step depends on the message that it handles and on the values that it reads. So its causes are the step that sent the message, and the
steps that last changed those values, however long ago. An idle heartbeat changes nothing, and therefore is not selected.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence

import attrs

from raftkafka.teaching.labs.projects.attributes import Key
from raftkafka.teaching.labs.projects.steps import LOG, Step

MAX_CAUSES = 10
MAX_LATE_MESSAGES, MAX_LOSSES = 2, 3
MAX_SHOWN_CHANGES = 6
COUNTER_CHANGES, COUNTER_SHARE = 20, 0.25
"""A value that has changed this often, and in this share of a node's steps, is a clock or a counter of ticks. It explains nothing."""
EMPTY_VALUES = ("None", "[]", "{}", "set()")

Writers = Mapping[Key, Sequence[Step]]
"""The steps that have changed each value of a node, in order."""


@attrs.frozen
class Cause:
    """A step, and those of its changes that matter."""

    step: Step
    keys: Sequence[Key]


def causal_chain(steps: Sequence[Step], last: Step, *, is_stall: bool) -> list[Cause]:
    """Returns at most `MAX_CAUSES` causes of a step, oldest first, and then the step itself.

    If a run stalls, no single step is wrong. `last` is then the node's last step, and all of the node's values count.
    """
    earlier = steps[: last.number]
    all_writers = _writers([step for step in earlier if step.node == last.node], only_disk=not last.has_attributes)
    reads = None if is_stall else last.reads
    # The checks read the disk, so it counts even if the step does not read it.
    writers = {key: steps for key, steps in all_writers.items() if key.is_on_disk or reads is None or key.attribute in reads}
    chosen: dict[Step, dict[Key, None]] = {last: dict.fromkeys(last.changes)}

    def choose(candidates: Iterator[Cause], limit: int) -> None:
        for cause in candidates:
            is_first_start = cause.step.is_start and cause.step.at_us == steps[0].at_us
            if cause.step in chosen or (len(chosen) <= limit and not is_first_start):
                chosen.setdefault(cause.step, {}).update(dict.fromkeys(cause.keys))

    choose(_senders(last), MAX_CAUSES)
    # What a node learned about another node in an earlier term or epoch is the usual cause of a wrong commit.
    essential = {key: steps for key, steps in writers.items() if key.is_on_disk or (key.item and steps[-1].epoch < last.epoch)}
    choose(_last_writers(essential), MAX_CAUSES)
    choose(_last_writers(writers), MAX_CAUSES - MAX_LOSSES)
    choose(_late_writers(writers, last.epoch), MAX_CAUSES - 1)
    choose(_undone_writers(writers), MAX_CAUSES)
    choose(_losses(earlier[min(step.number for step in chosen) :]), MAX_CAUSES)
    choose(_last_writers(writers), MAX_CAUSES)
    choose(_writers_in_epoch(all_writers, last.epoch), MAX_CAUSES - 2)
    return [Cause(step, _shown(step, chosen[step])) for step in sorted(chosen, key=lambda step: step.number)]


def _writers(own_steps: Sequence[Step], *, only_disk: bool) -> Writers:
    """Returns the writers of the values that a node has after its steps, apart from counters."""
    writers: dict[Key, list[Step]] = defaultdict(list)
    for step in own_steps:
        for key in step.changes:
            if key.is_on_disk or not only_disk:
                writers[key].append(step)
    counter_limit = max(COUNTER_CHANGES, COUNTER_SHARE * len(own_steps))
    return {
        key: steps
        for key, steps in writers.items()
        if steps[-1].changes[key].after is not None and (key.is_on_disk or key.item or len(steps) <= counter_limit)
    }


def _senders(last: Step) -> Iterator[Cause]:
    """Yields the step that sent the message, which for a response handles the request, and the step that sent that request."""
    sender = last.message.step if last.message is not None else None
    if sender is None:
        return
    if sender.message is not None or _disk_changes(sender):
        yield Cause(sender, _disk_changes(sender) or list(sender.changes))
    requester = sender.message.step if sender.message is not None else None
    if requester is not None and _disk_changes(requester):
        yield Cause(requester, _disk_changes(requester))


def _last_writers(writers: Writers) -> Iterator[Cause]:
    """Yields the step that set each value. The disk comes first, and then what is known about other nodes, oldest first."""
    for key in sorted(writers, key=lambda key: (not key.is_on_disk, not key.item, writers[key][-1].number)):
        yield Cause(writers[key][-1], [key])


def _writers_in_epoch(writers: Writers, epoch: int) -> Iterator[Cause]:
    """Yields the steps that have set a value in the current term or epoch, because the mistake may be to ignore that value."""
    for key, steps in writers.items():
        if not key.item and steps[-1].epoch == epoch and steps[-1].changes[key].after not in EMPTY_VALUES:
            yield Cause(steps[-1], [key])


def _late_writers(writers: Writers, epoch: int) -> Iterator[Cause]:
    """Yields the last late messages of a term or epoch that have changed a value, because a set of votes keeps their effect."""
    late: dict[Step, list[Key]] = defaultdict(list)
    for key, steps in writers.items():
        for step in steps[-MAX_LATE_MESSAGES - 1 :]:
            if step.is_late and step.epoch == epoch:
                late[step].append(key)
    for step in sorted(late, key=lambda step: -step.number)[:MAX_LATE_MESSAGES]:
        yield Cause(step, late[step])


def _undone_writers(writers: Writers) -> Iterator[Cause]:
    """Yields the steps whose write to the disk was undone: by a restart, by a truncation, or by clearing a value in the same term."""
    for key, steps in writers.items():
        if key.is_on_disk and len(steps) > 1:
            previous, latest = steps[-2:]
            is_cleared = latest.changes[key].after == "None" and latest.epoch == previous.epoch
            if latest.is_start or is_cleared or (key == LOG and latest.truncates_log):
                yield Cause(previous, [key])


def _losses(steps: Sequence[Step]) -> Iterator[Cause]:
    """Yields the last truncation or restart of each node. These make false what the other nodes know about it."""
    latest = {step.node: step for step in steps if step.is_start} | {step.node: step for step in steps if step.truncates_log}
    for step in sorted(latest.values(), key=lambda step: (not step.truncates_log, -step.number))[:MAX_LOSSES]:
        yield Cause(step, _disk_changes(step))


def _disk_changes(step: Step) -> list[Key]:
    return [key for key in step.changes if key.is_on_disk]


def _shown(step: Step, keys: Mapping[Key, None]) -> list[Key]:
    """Returns the changes to show, in the order of the attributes and with the disk first."""
    shown = [key for key, change in step.changes.items() if key in keys and change.after not in (None, change.before)]
    return sorted(shown, key=lambda key: not key.is_on_disk)[:MAX_SHOWN_CHANGES]
