"""Prepares a run of a lab for the trace viewer, with the words of the labs in place of the simulator's."""

from __future__ import annotations

from typing import Any

import attrs

from raftkafka.base.texts import phrase, say, translate
from raftkafka.simulation.faults import Fault
from raftkafka.teaching.labs.cluster_runs import ClusterRun
from raftkafka.teaching.labs.event_lines import fault_name
from raftkafka.teaching.labs.report import damage_text, partition_of
from raftkafka.trace.buffer import in_all_languages
from raftkafka.trace.focus import Focus
from raftkafka.trace.phrases import Category
from raftkafka.trace.replica_states import QUORUM

SHOWN_US = 200_000
"""How much of the timeline the page shows on each side of the wrong answer."""


def viewer_data(run: ClusterRun, *, title: str, language: str) -> dict[str, Any]:
    """Returns the data of a page that opens at the wrong answer, or at the start of a run that has passed."""
    assert run.recorder is not None
    content = {**run.recorder.content(run.result), "title": title, "command": ""}
    focus, moment = Focus(view="raft" if run.is_raft_lab else "logs", partition=partition_of(run)), run.moment
    if moment is not None:
        caption = f"{moment.node}: {moment.problem.explanation(language)}"
        focus = attrs.evolve(focus, at_us=moment.at_us, nodes=(moment.node,), caption=caption)
        content["moment"] = {"at": moment.at_us, "from": max(0, moment.at_us - SHOWN_US), "to": moment.at_us + SHOWN_US}
    violation = str(focus.caption or "") if run.damage is None else damage_text(run, language)
    if run.passed:
        content["verdict"] = "passed"
    else:
        verdict = say("labs.page-verdict", language)
        content["verdict"] = f"BROKEN: {verdict}"
        content["violations"] = [{"invariant": verdict, "statement": "", "text": violation, "before": "", "after": ""}]
    content["faults"] = [[*row, translate(fault_name(Fault.parse(row[4])), language)] for row in content["faults"]]
    return in_all_languages({**content, **_reworded_events(content, violation, language), "focus": focus.as_json()})


def _reworded_events(content: dict[str, Any], violation: str, language: str) -> dict[str, Any]:
    """Returns the events and their texts, with the labs' names for faults and for the violation, and with each truncation only once."""
    texts, events, has_violation = list(content["texts"]), [], False
    for row in content["events"]:
        category, subject, text = texts[row[2]], content["subjects"][row[3]], texts[row[4]]
        if category == Category.VIOLATION.value:
            if has_violation:
                continue
            has_violation, text = True, violation
        elif category == Category.FAULT.value and text.startswith(("begins: ", "ends: ")):
            phase, _, line = text.partition(": ")  # The viewer finds causes by the phase.
            text = phrase(f"events.fault-{phase}", fault=translate(fault_name(Fault.parse(line)), language))
        elif text.startswith(("pre vote rejected: ", "log truncated from " if subject == QUORUM else "log truncated: ")):
            continue  # No lab teaches the pre-vote, and another event reports the same truncation.
        if text == texts[row[4]]:
            events.append(row)
        else:
            events.append([*row[:4], len(texts)])
            texts.append(text)
    return {"texts": texts, "events": events}
