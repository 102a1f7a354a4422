"""Renders the one screen with which a run ends, and `summary.md`, which has the same content for the page of a CI job."""

from __future__ import annotations

import math
import re
import textwrap
from collections.abc import Sequence
from pathlib import Path

import attrs

from jepsen_like.application.reports.report import Report
from jepsen_like.application.reports.text_report import WIDTH, labelled_lines, setup_log_lines, verdict_lines
from jepsen_like.application.setup_problems import LOG_TAIL_LINES
from jepsen_like.application.verdict import Result
from raftkafka.base.printable import printable

MAX_LINES = 40
_MAX_VERDICT_ROWS = 8
_MAX_VERDICT_LENGTH = 7 * WIDTH
_MORE = "  ... and more, which the whole report has"
_MAX_TEXT_LENGTH = 420
_FRAME_LINES = 5
"""The empty lines between the parts, and the two lines that name the reports."""


@attrs.frozen(kw_only=True)
class Screen:
    """The content of a summary. Its middle part is the first error, or else the log of a setup problem, or else the coverage."""

    result: Result
    seed: int | None
    command: str
    verdict_lines: Sequence[str]
    error_heading: str = ""
    error_details: Sequence[tuple[str, str]] = ()
    setup_log: Sequence[str] | None = None
    coverage: Sequence[tuple[str, str]] = ()
    next_steps: Sequence[str] = ()

    def text(self, directory: Path) -> str:
        """Returns at most `MAX_LINES` lines. The last one is the path of the page."""
        blocks = ["\n".join(lines) for _, lines in _parts(self)]
        blocks.append(printable(f"The whole report is in {directory / 'report.txt'}, and on this page:"))
        return "\n\n".join(blocks) + f"\n{printable(str(directory / 'report.html'))}"

    def markdown(self) -> str:
        """Returns the summary. Everything that may hold a user's text is in a code block."""
        seed = "" if self.seed is None else f" with seed {self.seed}"
        blocks = [f"## Chaos test{seed}: {self.result.value}"]
        for title, lines in [*_parts(self), ("This run", [printable(self.command)])]:
            text = "\n".join(line for line in lines if line != title)
            fence = "`" * max([3, *(len(run) + 1 for run in re.findall("`+", text))])
            blocks += [f"**{title}**", f"{fence}text\n{text}\n{fence}"]
        return "\n\n".join(blocks) + "\n"


def summary_text(report: Report, directory: Path) -> str:
    return _screen_of(report).text(directory)


def summary_markdown(report: Report) -> str:
    return _screen_of(report).markdown()


def _screen_of(report: Report) -> Screen:
    verdict = report.verdict
    errors = verdict.errors
    return Screen(
        result=verdict.result,
        seed=report.seed,
        command=report.command,
        verdict_lines=list(verdict_lines(report)),
        error_heading=report.heading(errors[0]) if errors else "",
        error_details=report.details(errors[0]) if errors else (),
        setup_log=None if verdict.setup_problem is None else setup_log_lines(report),
        coverage=[(label, text) for label, text in report.coverage_lines() if label != "Final lag"],
        next_steps=next_steps(report),
    )


def next_steps(report: Report) -> list[str]:
    """Returns what to run next, with the command on a line of its own."""
    verdict = report.verdict
    plan = report.short_plan(verdict.errors[0]) if verdict.errors else None
    if plan is None:
        return ["To repeat the run:", f"  {report.command}"] if verdict.exit_code else []
    if plan.experiment is None:
        faults = "only the faults before this error" if plan.faults else "no faults"
        return [f"To run {faults}, use this command. Add --shrink to find the cause by experiment.", f"  {plan.command}"]
    if not plan.experiment.reproduced:
        return ["To repeat the whole run:", f"  {report.command}"]
    return ["To repeat this error, or to check a fix:", f"  {plan.command}"]


def _parts(screen: Screen) -> list[tuple[str, list[str]]]:
    """Returns the title and the lines of each part. The middle part gets the room that the others leave."""
    head = _head(screen)
    tail = [printable(line) for line in screen.next_steps]
    room = MAX_LINES - _FRAME_LINES - _rows_of(head) - len(tail)
    if screen.error_heading:
        middle = ("The first error", _story(screen, room))
    elif screen.setup_log is not None:
        middle = ("Setup problem", _end_of_log(screen.setup_log))
    else:
        middle = ("Coverage", _limited(["Coverage", *labelled_lines(_shortened(screen.coverage), indent=2)], room))
    return [(title, lines) for title, lines in (("Result", head), middle, ("Next", tail)) if lines]


def _head(screen: Screen) -> list[str]:
    """Returns the result and the first findings. Scripts search these lines, so only the terminal wraps them."""
    lines: list[str] = []
    for line in screen.verdict_lines:
        text = printable(line)
        lines.append(_without_middle(text, _MAX_VERDICT_LENGTH))
        if _rows_of(lines) > _MAX_VERDICT_ROWS:
            return [*lines[:-1], _MORE]
    return lines


def _rows_of(lines: Sequence[str]) -> int:
    """Returns the rows that lines take in a terminal of the report's width."""
    return sum(math.ceil(len(line) / WIDTH) for line in lines)


def _story(screen: Screen, room: int) -> list[str]:
    """Returns the explanation of an error. A long timeline loses its middle, so that the advice always fits."""
    heading = _wrapped(screen.error_heading)
    details = _shortened(screen.error_details)
    advice_index = next(index for index, (label, _) in enumerate(details) if label == "Advice")
    events = list(labelled_lines(details[:advice_index], indent=2))
    advice = _limited(list(labelled_lines(details[advice_index:], indent=2)), room // 2)
    events_room = room - len(heading) - len(advice)
    if len(events) > events_room:
        kept_at_end = events_room // 2
        events = [*events[: events_room - kept_at_end - 1], "  ...", *events[-kept_at_end:]]
    return [*heading, *events, *advice]


def _end_of_log(lines: Sequence[str]) -> list[str]:
    """Returns the heading of a setup problem's log, and as many of its last lines as the report has, counted after wrapping."""
    wrapped = [part for line in lines[1:] for part in _wrapped(line)]
    return [*lines[:1], *wrapped[-LOG_TAIL_LINES:]]


def _wrapped(line: str) -> list[str]:
    return textwrap.wrap(printable(line), WIDTH, subsequent_indent=" " * 11, break_on_hyphens=False, max_lines=5, placeholder=" ...")


def _shortened(lines: Sequence[tuple[str, str]]) -> list[tuple[str, str]]:
    return [(label, _without_middle(text, _MAX_TEXT_LENGTH)) for label, text in lines]


def _without_middle(text: str, length: int) -> str:
    """Shortens a text to about this length. It keeps the end, which may name a trial or say what to do."""
    if len(text) <= length:
        return text
    end_length = length // 4
    return f"{text[: length - end_length]} ... {text[-end_length:]}"


def _limited(lines: list[str], count: int) -> list[str]:
    return lines if len(lines) <= count else [*lines[: count - 1], _MORE]
