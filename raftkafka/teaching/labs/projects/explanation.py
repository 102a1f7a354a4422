"""Explains a failing run of a project, as lines of a report and as a page for the viewer."""

from __future__ import annotations

import textwrap
from collections.abc import Iterator, Mapping
from itertools import groupby
from typing import Any

import attrs

from raftkafka.base.texts import say, translate
from raftkafka.simulation.events import US_PER_SECOND
from raftkafka.teaching.labs.failure_page import SHOWN_US
from raftkafka.teaching.labs.projects.interface import Entry, name_of
from raftkafka.teaching.labs.projects.recorder import Line
from raftkafka.teaching.labs.projects.run import ProjectRun
from raftkafka.teaching.labs.report import WIDTH, paragraph
from raftkafka.trace.buffer import in_all_languages
from raftkafka.trace.focus import Focus
from raftkafka.trace.replica_states import QUORUM

NOTABLE_LINES, OWN_LINES = 16, 14
"""A report shows the last faults and leader changes of the cluster, and the last steps of the node that went wrong."""


def explanation_lines(run: ProjectRun, language: str) -> Iterator[str]:
    """Yields the cause of a recorded run's failure, the events that led to it, and the disks at that moment."""
    finding, recorder = run.finding, run.recorder
    assert finding is not None and recorder is not None
    yield paragraph(translate(finding.text, language))
    if finding.place:
        yield f"    {finding.place}"
    yield from ("", say("projects.events-heading", language))
    end = next(index for index, line in enumerate(recorder.lines) if line.mark)
    before, after = list(enumerate(recorder.lines[:end])), [line for line in recorder.lines[end + 1 :] if line.notable]
    notable = [index for index, line in before if line.notable][-NOTABLE_LINES:]
    own = [index for index, line in before if line.host == name_of(finding.node or "")][-OWN_LINES:]
    yield from (_text(recorder.lines[index], language) for index in sorted({*notable, *own}))
    yield _text(Line(finding.at_us, name_of(finding.node or ""), say("projects.here", language), mark=">"), language)
    if run.first_mistake is not None and run.first_damage is not None:
        yield f"  {say('projects.aftermath', language)}"
        yield from (_text(line, language) for line in after[-NOTABLE_LINES:])
    yield from ("", say("projects.disks-heading", language))
    for node, (stored, synced) in recorder.disks.items():
        yield f"  {name_of(node)}  {_disk_text(stored, run.checker.EMPTY_DISK)}"
        if run.checker.requires_sync and synced != stored:
            yield f"      {say('projects.last-sync', language)}  {_disk_text(synced, run.checker.EMPTY_DISK)}"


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


def _text(line: Line, language: str) -> str:
    start = f"{line.mark or ' '} {line.at_us / US_PER_SECOND:7.3f} s  {line.host[:10]:<3} "
    return textwrap.fill(translate(line.text, language), WIDTH + 20, initial_indent=start, subsequent_indent=" " * 21)


def _disk_text(disk: Mapping[str, Any], names: Mapping[str, Any]) -> str:
    return "  ".join(f"{name}={_log_text(disk[name]) if name == 'log' else disk[name]}" for name in names)


def _log_text(log: list[Entry]) -> str:
    """Formats a log with one group for each term or epoch, such as `[1: x1..x4 (4) | 3: x9]`."""
    groups = [(epoch, [str(value) for _, value in entries]) for epoch, entries in groupby(log, key=lambda entry: entry[0])]
    texts = [
        f"{epoch}: {' '.join(values) if len(values) <= 3 else f'{values[0]}..{values[-1]} ({len(values)})'}" for epoch, values in groups
    ]
    return f"[{' | '.join(texts)}]"
