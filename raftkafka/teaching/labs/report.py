"""The result of grading one file, and the words that explain a failure."""

from __future__ import annotations

import re
import textwrap
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, TypedDict

import attrs

from raftkafka.base.printable import printable_lines
from raftkafka.base.texts import say, templates_of
from raftkafka.teaching.labs.cluster_runs import ClusterRun
from raftkafka.teaching.labs.contracts import WrongAnswer
from raftkafka.teaching.labs.event_lines import EventLine
from raftkafka.teaching.labs.solution import SolutionError

WIDTH = 100
LINES_BEFORE, LINES_AFTER = 12, 6
"""How many events a trace shows around the wrong answer. It always shows the faults."""
LOGGING_DELAY_US = 5_000
"""A node may log the events of a call this much later, because it first writes to disk."""
_PARTITION = re.compile(r"\b[\w.]+-\d+\b")
_NODE = re.compile(r"\bn\d+\b")
_EFFECTS: Mapping[str, Sequence[str]] = {
    "grant_vote": ("raft-vote-granted", "raft-vote-rejected"),
    "check_append": ("raft-log-truncated",),
    "advance_commit_index": (),
    "advance_high_watermark": (),
    "is_lagging": ("partition-isr-proposed",),
    "may_join_isr": ("partition-isr-proposed",),
    "elect_leader": ("partition-partition-offline", "partition-became-leader"),
    "truncation_offset": ("partition-log-truncated",),
    "check_sequence": (),
}
"""The events with which a node acts on each function's answer. A trace shows them after the call, and other simultaneous events before."""


UNKNOWN_CASE = "unknown-case"
"""The status of a report for a name that no run has."""


class PlayedRun(TypedDict):
    """A scripted case or a random run. `lab check --case` accepts its `name`. A lab has no stages, so there `stage` is None."""

    name: str
    stage: int | None
    passed: bool


@attrs.frozen(kw_only=True)
class Report:
    """`status` is `passed`, `failed`, `error`, or another word if grading did not finish. `text` is the whole report for the student."""

    lab: str
    status: str
    score: int = 0
    is_safe: bool | None = None
    makes_progress: bool | None = None
    """None means that the solution could not be checked."""
    summary: str
    text: str
    trace: dict[str, Any] | None = None
    """The viewer's data for the shrunken failing run, or for the run that `case` names."""
    runs: Sequence[PlayedRun] = attrs.field(factory=list)
    explained_run: str | None = None
    """The name of the failing run that `text` explains."""
    case: str | None = None
    """The name of the only run that was requested. Such a report is not a grade, and its `score` is always 0."""

    @property
    def passed(self) -> bool:
        return self.status == "passed"

    def as_json(self) -> dict[str, Any]:
        return attrs.asdict(self, recurse=False)


def paragraph(text: str, indent: str = "") -> str:
    """Wraps each line of a text. An indented line quotes code, and stays whole."""
    width = WIDTH if text.isascii() else WIDTH * 2 // 3  # Korean letters take two columns.
    options: dict[str, Any] = {"initial_indent": indent, "subsequent_indent": indent, "break_on_hyphens": False, "break_long_words": False}
    return "\n".join(indent + line if line.startswith("    ") else textwrap.fill(line, width, **options) for line in text.split("\n"))


def result_row(has_passed: bool, text: str) -> str:
    """Returns a row of the score table."""
    return f"  {'ok  ' if has_passed else 'FAIL'}  {text}"


def counts_row(name: str, language: str, *, passed: int, failed: int, total: int) -> str:
    """Returns the row for a group of checks, whose title is the text `labs.NAME`."""
    skipped = total - passed - failed
    counts = say("labs.counts-skipped" if skipped else "labs.counts", language, passed=passed, failed=failed, skipped=skipped)
    return result_row(not failed, f"{say(f'labs.{name}', language)}: {counts}")


def failed_runs_rows(names: Sequence[str], language: str) -> list[str]:
    """Returns the row that names the failed runs of a group, or no row if all have passed."""
    return [paragraph(say("labs.failed-runs", language, names=", ".join(names)), " " * 8)] if names else []


def closing_line(language: str, *, score: int, case: str | None) -> str:
    """Returns the last line of a report: the score, or the statement that a single run has none."""
    return say("labs.score", language, score=score) if case is None else paragraph(say("labs.single-run", language, name=case))


def unknown_case_report(lab: str, case: str, names: Sequence[str], language: str) -> Report:
    """Returns the report that rejects a name. `names` has lines that list the valid names."""
    summary = printable_lines(say("labs.unknown-case", language, lab=lab, name=repr(case)))
    text = "\n".join([summary, *(paragraph(line, "  ") for line in names)])
    return Report(lab=lab, status=UNKNOWN_CASE, summary=summary, text=text, case=case)


def problem_lines(problem: WrongAnswer | SolutionError, language: str) -> Iterator[str]:
    """Yields the call, its answer and output, and the explanation."""
    if problem.call is not None:
        yield textwrap.fill(str(problem.call), WIDTH, initial_indent="    ", subsequent_indent="        ", break_long_words=False)
    if isinstance(problem, WrongAnswer):
        yield f"    {say('labs.returned', language, answer=repr(problem.answer))}"
    if problem.printed:
        yield f"    {say('labs.printed', language)}\n{textwrap.indent(problem.printed.rstrip(), '        ')}"
    yield ""
    yield paragraph(problem.explanation(language))


def trace_lines(run: ClusterRun, language: str) -> Iterator[str]:
    """Yields the events around the wrong answer, and then the damage."""
    moment, events = run.moment, _relevant_events(run)
    if moment is None or moment.problem.call is None:
        yield from _shortened(events, LINES_BEFORE, (), language)
    else:
        function = moment.problem.call.function
        own = [each for each in events if each.node == moment.node and 0 <= each.at_us - moment.at_us <= LOGGING_DELAY_US]
        effects = [each for each in own if each.key in _EFFECTS[function]]
        # A node becomes the leader's follower before it checks the leader's request, although it logs that later.
        causes = [each for each in own if (function, each.key) == ("check_append", "raft-following")]
        before = [
            attrs.evolve(each, at_us=min(each.at_us, moment.at_us))
            for each in events
            if each in causes or (each.at_us <= moment.at_us and each not in effects)
        ]
        after = [each for each in events if each in effects or (each.at_us > moment.at_us and each not in causes)]
        yield from _shortened(sorted([*before, *moment.context], key=lambda each: each.at_us), LINES_BEFORE, moment.context, language)
        values = {"function": function, "answer": repr(getattr(moment.problem, "answer", None))}
        key = "trace-wrong-answer" if isinstance(moment.problem, WrongAnswer) else "trace-error"
        yield EventLine(moment.at_us, moment.node, key, values).text(language, mark=">")
        yield from _shortened(after, LINES_AFTER, effects, language)
    if run.damage is not None:
        yield EventLine(run.end_us, "", "trace-damage", {"damage": damage_text(run, language)}).text(language, mark="!")
        if moment is None:  # No wrong answer explains the damage, so the simulator's own message is the only lead.
            yield paragraph(f"({run.damage.invariant}: {run.damage.text.splitlines()[0]})", " " * 17)


def damage_text(run: ClusterRun, language: str) -> str:
    """Returns a sentence about the check that failed in a run, and the partition and nodes that the check names."""
    assert run.damage is not None
    key = f"labs.damage-{run.damage.invariant.partition(' ')[0]}"
    damage = say(key if templates_of(key) else "labs.damage-other", language)
    names = [name for name in (partition_of(run), *sorted(set(_NODE.findall(run.damage.text.splitlines()[0])))) if name]
    return say("labs.damage-names", language, damage=damage, names=", ".join(names)) if names else damage


def partition_of(run: ClusterRun) -> str | None:
    """Returns the partition that the damage concerns, if it names one."""
    found = _PARTITION.search(run.damage.text) if run.damage is not None and not run.is_raft_lab else None
    return found[0] if found else None


def _relevant_events(run: ClusterRun) -> list[EventLine]:
    partition = partition_of(run)
    return [each for each in run.events() if partition is None or str(each.values.get("partition", partition)) == partition]


def _shortened(events: list[EventLine], count: int, essential: Sequence[EventLine], language: str) -> Iterator[str]:
    """Yields the faults, the essential events and the last `count` events, and marks where others are left out."""
    is_skipping = False
    for index, event in enumerate(events):
        if index >= len(events) - count or event.key.startswith("fault-") or event in essential:
            is_skipping = False
            yield event.text(language)
        elif not is_skipping:
            is_skipping = True
            yield "      ..."
