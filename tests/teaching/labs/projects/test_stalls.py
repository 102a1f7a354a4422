"""The explanation of a lack of progress names the link that is broken, or says that it found none, and shows the repeated messages."""

from __future__ import annotations

import re

import pytest

from raftkafka.base.texts import LANGUAGES, Phrase, templates_of, translate
from raftkafka.teaching.labs.grader import check
from raftkafka.teaching.labs.projects.catalog import PROJECTS
from raftkafka.teaching.labs.projects.checker import Finding
from raftkafka.teaching.labs.projects.stalls import traffic
from raftkafka.teaching.labs.projects.trials import Trials
from raftkafka.teaching.labs.solution import StudentCode
from tests.sweeps import with_sweep
from tests.teaching.labs.projects.designs import project_name_of
from tests.teaching.labs.projects.progress_bugs import PROGRESS_BUGS

pytestmark = pytest.mark.slow

BY_NAME = {bug.name: bug for bug in PROGRESS_BUGS}
STORMS = ("has a timeout of a few ms", "repeats a rejected request at once")
"""These runs need tens of thousands of steps."""


def trials_of(name: str) -> Trials:
    bug = BY_NAME[name]
    return Trials(PROJECTS[project_name_of(bug.design)], StudentCode(bug.source, "mine.py"))


def finding_of(name: str) -> Finding:
    trials = trials_of(name)
    return trials.play(trials.named(BY_NAME[name].case)).finding


def report_text(name: str) -> str:
    bug = BY_NAME[name]
    return check(PROJECTS[project_name_of(bug.design)], bug.source, case=bug.case).text


def uses_text(text: object, key: str) -> bool:
    """Returns whether a phrase is the text with a key, or has it as a part, as the explanation of a storm does."""
    if not isinstance(text, Phrase):
        return False
    return text.templates == templates_of(f"projects.{key}") or any(uses_text(part, key) for part in text.values.values())


@pytest.mark.parametrize("name", with_sweep(BY_NAME, sample=BY_NAME.keys() - STORMS))
def test_stall_is_explained_by_its_cause(name: str) -> None:
    bug = BY_NAME[name]
    finding = finding_of(name)
    assert uses_text(finding.text, bug.cause), finding.text
    assert bug.node in (None, finding.node), finding.text
    assert finding.place == ""
    assert len({translate(finding.text, language) for language in LANGUAGES}) == len(LANGUAGES)


def test_report_shows_the_exchange_that_repeats_and_the_messages_that_are_lost() -> None:
    text = report_text("ignores the term of a response")
    assert re.search(r"\n  n1 to n3, \d+ times: AppendEntries\(term=1,", text)
    assert re.search(r"\n  n3 to n1, \d+ times: AppendEntriesResponse\(term=\d+, success=False", text)
    assert re.search(r"\n  n3 to n1, \d+ times?, not delivered: RequestVote", text)


def test_absence_of_a_message_is_claimed_only_for_the_time_that_is_remembered(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(traffic, "MAX_EVENTS", 40)
    assert re.search(r"no AppendEntriesResponse in the last 0\.9\d* s", finding_of("never responds with a success").text)


def test_stall_in_the_search_is_explained() -> None:
    trials = trials_of("never lowers nextIndex")
    finding = next(run.finding for _, run in trials.searched(2, trials.budget(2, 20)) if run.finding is not None)
    assert finding.key == "log-not-repaired"
