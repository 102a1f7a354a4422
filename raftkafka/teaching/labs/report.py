"""The result of grading one file, and the words that explain a failure."""

from __future__ import annotations

import re
import textwrap
from collections.abc import Iterator
from typing import Any

import attrs

from raftkafka.simulation.trace_recorder import statement_of
from raftkafka.teaching.labs.cluster_runs import ClusterRun
from raftkafka.teaching.labs.contracts import WrongAnswer
from raftkafka.teaching.labs.event_lines import EventLine
from raftkafka.teaching.labs.solution import SolutionError
from raftkafka.teaching.labs.texts import all_texts, say
from raftkafka.trace.focus import Focus

WIDTH = 100
LINES_BEFORE, LINES_AFTER = 12, 6
"""How many events a trace shows around the wrong answer. It always shows the faults."""
_PARTITION = re.compile(r"\b[\w.]+-\d+\b")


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
    """The viewer's data for the shrunken failing run."""

    @property
    def passed(self) -> bool:
        return self.status == "passed"

    def as_json(self) -> dict[str, Any]:
        return attrs.asdict(self, recurse=False)


def paragraph(text: str, indent: str = "") -> str:
    """Wraps each line of a text."""
    width = WIDTH if text.isascii() else WIDTH * 2 // 3  # Korean letters take two columns.
    options: dict[str, Any] = {"initial_indent": indent, "subsequent_indent": indent, "break_on_hyphens": False, "break_long_words": False}
    return "\n".join(textwrap.fill(line, width, **options) for line in text.split("\n"))


def problem_lines(problem: WrongAnswer | SolutionError, language: str) -> Iterator[str]:
    """Yields the call, its answer and output, and the explanation."""
    if problem.call is not None:
        yield textwrap.fill(str(problem.call), WIDTH, initial_indent="    ", subsequent_indent="        ", break_long_words=False)
    if isinstance(problem, WrongAnswer):
        yield f"    {say('returned', language, answer=repr(problem.answer))}"
    if problem.printed:
        yield f"    {say('printed', language)}\n{textwrap.indent(problem.printed.rstrip(), '        ')}"
    yield ""
    yield paragraph(problem.explanation(language))


def trace_lines(run: ClusterRun, language: str) -> Iterator[str]:
    """Yields the events around the wrong answer, and then the damage."""
    moment, events = run.moment, _relevant_events(run)
    at_us = run.end_us if moment is None else moment.at_us
    yield from _shortened([each for each in events if each.at_us < at_us], LINES_BEFORE, language)
    if moment is not None and moment.problem.call is not None:
        values = {"function": moment.problem.call.function, "answer": repr(getattr(moment.problem, "answer", None))}
        key = "trace-wrong-answer" if isinstance(moment.problem, WrongAnswer) else "trace-error"
        yield EventLine(at_us, moment.node, key, values).text(language, mark=">")
    yield from _shortened([each for each in events if each.at_us >= at_us], LINES_AFTER, language)
    if run.damage is not None:
        yield EventLine(run.end_us, "", "trace-damage", {"damage": damage_text(run, language)}).text(language, mark="!")
        yield paragraph(f"({run.damage.invariant}: {run.damage.text.splitlines()[0]})", " " * 17)


def damage_text(run: ClusterRun, language: str) -> str:
    """Returns a sentence about the check that failed in a run."""
    assert run.damage is not None
    key = f"damage-{run.damage.invariant.partition(' ')[0]}"
    return say(key if key in all_texts() else "damage-other", language, statement=statement_of(run.damage.invariant)).strip()


def viewer_data(run: ClusterRun, *, title: str, language: str) -> dict[str, Any]:
    """Returns the data of a page that opens at the wrong answer."""
    assert run.recorder is not None
    content = {**run.recorder.content(run.result), "title": title, "command": ""}
    focus, moment = Focus(view="raft" if run.is_raft_lab else "logs", partition=_partition_of(run)), run.moment
    if moment is not None:
        caption = f"{moment.node}: {moment.problem.explanation(language)}"
        focus = attrs.evolve(focus, at_us=moment.at_us, nodes=(moment.node,), caption=caption)
        content["moment"] = {"at": moment.at_us, "from": max(0, moment.at_us - 200_000), "to": moment.at_us + 200_000}
        if run.damage is None:
            content["verdict"] = f"BROKEN: {say('page-verdict', language)}"
            content["violations"] = [
                {"invariant": say("page-verdict", language), "statement": "", "text": caption, "before": "", "after": ""}
            ]
    return {**content, "focus": focus.as_json()}


def _partition_of(run: ClusterRun) -> str | None:
    """Returns the partition that the damage concerns, if it names one."""
    found = _PARTITION.search(run.damage.text) if run.damage is not None and not run.is_raft_lab else None
    return found[0] if found else None


def _relevant_events(run: ClusterRun) -> list[EventLine]:
    partition = _partition_of(run)
    return [each for each in run.events() if partition is None or str(each.values.get("partition", partition)) == partition]


def _shortened(events: list[EventLine], count: int, language: str) -> Iterator[str]:
    """Yields the faults and the last `count` events, and marks where others are left out."""
    is_skipping = False
    for index, event in enumerate(events):
        if index >= len(events) - count or event.key.startswith("fault-"):
            is_skipping = False
            yield event.text(language)
        elif not is_skipping:
            is_skipping = True
            yield "      ..."
