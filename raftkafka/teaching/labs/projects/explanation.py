"""Explains a run of a project: its failure as lines of a report, and the whole run as a page for the viewer."""

from __future__ import annotations

import textwrap
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

import attrs

from raftkafka.base.texts import say, translate
from raftkafka.simulation.events import US_PER_MS, US_PER_SECOND
from raftkafka.teaching.labs.failure_page import SHOWN_US
from raftkafka.teaching.labs.projects.attributes import PER_NODE, Key
from raftkafka.teaching.labs.projects.causes import Cause, causal_chain
from raftkafka.teaching.labs.projects.checker import Checker
from raftkafka.teaching.labs.projects.interface import name_of
from raftkafka.teaching.labs.projects.recorder import Failure, Line, Recorder
from raftkafka.teaching.labs.projects.run import ProjectRun
from raftkafka.teaching.labs.projects.steps import Change, Step
from raftkafka.teaching.labs.projects.value_text import log_text, value_text
from raftkafka.teaching.labs.report import WIDTH, paragraph
from raftkafka.trace.buffer import in_all_languages
from raftkafka.trace.focus import Focus
from raftkafka.trace.replica_states import QUORUM

NOTABLE_LINES, OWN_LINES, OUTPUT_LINES = 16, 14, 6
"""A report shows the last faults and leader changes of the cluster, and the last events and output of the node that went wrong."""
FAILING_STEP_LINES = 8
MAX_FORMER_VALUE_CHARS = 50
EVENT_INDENT, DETAIL_INDENT = " " * 17, " " * 21
"""The lab page tells the rest of a wrapped event from the details below it by their indentation."""


def explanation_lines(run: ProjectRun, language: str) -> Iterator[str]:
    """Yields the cause of a recorded run's failure, the events that led to it, and the node's attributes and the disks at that moment."""
    finding, recorder = run.finding, run.recorder
    assert finding is not None and recorder is not None
    failure = recorder.failures[0]
    yield paragraph(translate(finding.text, language))
    if finding.place:
        yield f"    {finding.place}"
    if finding.exchange:
        heading, *lines = (translate(line, language) for line in finding.exchange)
        yield from ("", paragraph(heading))
        yield from (textwrap.fill(line, WIDTH + 20, initial_indent="  ", subsequent_indent=" " * 6) for line in lines)
    yield from ("", paragraph(say("projects.events-heading", language)))
    end = next(index for index, line in enumerate(recorder.lines) if line.mark)
    yield from _event_lines(recorder.lines[:end], failure, _chain_of(failure, recorder), language)
    yield _text(Line(finding.at_us, name_of(finding.node or ""), say("projects.here", language), mark=">"), language)
    if run.first_mistake is not None and run.first_damage is not None:
        yield f"  {say('projects.aftermath', language)}"
        after = [line for line in recorder.lines[end + 1 :] if line.notable]
        yield from (_text(line, language) for line in after[-NOTABLE_LINES:])
    if failure.step is not None and failure.step.has_attributes:
        yield from _attribute_lines(recorder.step_log.values_after(failure.step), failure.step, language)
    yield from ("", paragraph(say("projects.disks-heading", language)))
    for node, (stored, synced) in recorder.disks.items():
        yield f"  {name_of(node)}  {_disk_text(stored, run.checker)}"
        if run.checker.requires_sync and synced != stored:
            yield f"      {say('projects.last-sync', language)}  {_disk_text(synced, run.checker)}"


def viewer_data(run: ProjectRun, *, title: str, language: str) -> dict[str, Any]:
    """Returns the data of a page that opens at the moment of the failure, or at the start of a run that has passed."""
    finding, subject = run.finding, run.checker.SUBJECT
    assert run.recorder is not None
    focus = Focus(
        view="raft" if subject == QUORUM else "logs",
        partition=None if subject == QUORUM else subject,
        messages=None if subject == QUORUM else ("produce", "fetch", "consume", "control"),
    )
    content = {
        **run.recorder.trace(lambda name: translate(name, language)),
        "is_project": True,
        "student_steps": _steps_data(run.recorder),
        "title": title,
        "command": "",
        "summary": "",
        "verdict": "passed",
        "violations": [],
        "figures": {},
        "rules": [],
    }
    if finding is not None:
        text, verdict = translate(finding.text, language), say(f"projects.verdict-{finding.kind}", language)
        focus = attrs.evolve(focus, at_us=finding.at_us, nodes=(name_of(finding.node),) if finding.node else (), caption=text)
        content["verdict"] = f"BROKEN: {verdict}"
        content["violations"] = [{"invariant": verdict, "statement": "", "text": text, "before": "", "after": ""}]
        content["moment"] = {"at": finding.at_us, "from": max(0, finding.at_us - SHOWN_US), "to": finding.at_us + SHOWN_US}
    return in_all_languages({**content, "focus": focus.as_json()})


def _chain_of(failure: Failure, recorder: Recorder) -> list[Cause]:
    return [] if failure.step is None else causal_chain(recorder.step_log.steps, failure.step, is_stall=not failure.is_in_step)


def _steps_data(recorder: Recorder) -> dict[str, Any]:
    """Returns the steps for the viewer, with a causal chain for each failure. A cause is a step's number and the names of its changes."""
    failures = [
        {
            "is_in_step": failure.is_in_step,
            "chain": [[cause.step.number, list(map(str, cause.keys))] for cause in _chain_of(failure, recorder)],
        }
        for failure in recorder.failures
    ]
    return {**recorder.step_log.as_json(), "failures": failures}


def _event_lines(lines: Sequence[Line], failure: Failure, chain: Sequence[Cause], language: str) -> Iterator[str]:
    """Yields the faults and leader changes, the causes of the failure, and what the failing node did and printed last."""
    host = name_of(failure.finding.node or "")
    notable = [index for index, line in enumerate(lines) if line.notable]
    own = [index for index, line in enumerate(lines) if line.host == host]
    output = [index for index in own if lines[index].is_output]
    if failure.is_in_step:  # The causes tell more than the node's preceding steps do.
        own = [index for index in own if lines[index].step is failure.step][-FAILING_STEP_LINES:]
    shown = {*notable[-NOTABLE_LINES:], *own[-OWN_LINES:], *output[-OUTPUT_LINES:]}
    causes = {cause.step: cause for cause in chain}
    for index, line in enumerate(lines):
        cause = causes.pop(line.step, None) if line.step is not None else None  # The first line of a step says what started it.
        if cause is not None or index in shown:
            yield _text(line, language)
        if cause is not None:
            yield from _cause_details(cause, language, shows_changes=cause.step is not failure.step)


def _cause_details(cause: Cause, language: str, *, shows_changes: bool) -> Iterator[str]:
    step = cause.step
    if step.message is not None and step.is_late:
        sent, delay_ms = f"{step.message.sent_us / US_PER_SECOND:.3f}", (step.at_us - step.message.sent_us) // US_PER_MS
        yield DETAIL_INDENT + say("projects.late", language, sent=sent, ms=delay_ms)
    if shows_changes:
        for key in cause.keys:
            text = f"{key} = {step.changes[key].after}{_former_value(step.changes[key], language)}"
            yield textwrap.fill(text, WIDTH + 20, initial_indent=DETAIL_INDENT, subsequent_indent=DETAIL_INDENT + "    ")


def _attribute_lines(values: Mapping[Key, str], step: Step, language: str) -> Iterator[str]:
    """Yields one line for each attribute of a node after a step, and marks those that the step has changed."""
    rows: dict[str, list[Key]] = {}
    for key in sorted(values):
        if not key.is_on_disk:
            rows.setdefault(key.name, []).append(key)
    if rows:
        yield from ("", say("projects.attributes-heading", language, node=name_of(step.node)))
    for name, keys in rows.items():
        texts = {key.item: values[key] + _former_value(step.changes.get(key), language) for key in keys}
        text = texts[""] if "" in texts else f"{{{', '.join(f'{item}: {texts[item]}' for item in texts)}}}"
        mark = "*" if any(key in step.changes for key in keys) else " "
        yield textwrap.fill(f"{name.removesuffix(PER_NODE)} = {text}", WIDTH + 20, initial_indent=f"{mark} ", subsequent_indent=" " * 6)


def _former_value(change: Change | None, language: str) -> str:
    if change is None or change.before in (None, change.after) or len(change.before or "") > MAX_FORMER_VALUE_CHARS:
        return ""
    return f" {say('projects.former-value', language, value=change.before)}"


def _text(line: Line, language: str) -> str:
    start = f"{line.mark or ' '} {line.at_us / US_PER_SECOND:7.3f} s  {line.host[:10]:<3} "
    event, *details = translate(line.text, language).split("\n")
    wrapped = textwrap.fill(event, WIDTH + 20, initial_indent=start, subsequent_indent=EVENT_INDENT)
    return "\n".join([wrapped, *(DETAIL_INDENT + detail.strip() for detail in details)])


def _disk_text(stored: Mapping[str, Any], checker: Checker) -> str:
    disk = checker.shown_form(stored)
    return "  ".join(f"{name}={(log_text if name == 'log' else value_text)(disk[name])}" for name in checker.EMPTY_DISK if name in disk)
