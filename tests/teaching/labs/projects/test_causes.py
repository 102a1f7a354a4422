"""The report of a project shows the steps that led to a failure, and the attributes of the failing node."""

from __future__ import annotations

import json
import re
import sys

import pytest

from raftkafka.teaching.labs.grader import check
from raftkafka.teaching.labs.projects import steps
from raftkafka.teaching.labs.projects.attributes import Key
from raftkafka.teaching.labs.projects.catalog import PROJECTS
from raftkafka.teaching.labs.projects.causes import MAX_CAUSES, causal_chain
from raftkafka.teaching.labs.report import Report
from tests.teaching.labs.projects.bugs import BUGS, SOLUTIONS

pytestmark = pytest.mark.slow

FORGETS_VOTE = BUGS["raft: forgets its vote on a heartbeat"].source


def played(source: str, case: str) -> Report:
    return check(PROJECTS[source.split()[2]], source, case=case)


def with_attributes(source: str, statement: str) -> str:
    return source.replace("        self.env = env\n", f"        self.env = env\n        {statement}\n")


def causes_in(report: Report) -> list[tuple[str, list[str]]]:
    """Returns the message of each cause, and the names of the values for which it was selected."""
    recorded = report.trace["student_steps"]
    messages = [row[3] for row in recorded["rows"]]
    chain = recorded["failures"][0]["chain"]
    return [(recorded["texts"][messages[number][1]] if messages[number] else "", names) for number, names in chain]


def test_chain_has_the_fetch_of_an_earlier_epoch_that_set_a_stale_offset() -> None:
    report = played(BUGS["kafka: keeps the followers' offsets of an earlier epoch"].source, "leader-returns")
    causes = causes_in(report)
    assert any(message.startswith("Fetch(leader_epoch=0") and "end_offsets[2]" in names for message, names in causes), report.text
    assert len(causes) <= MAX_CAUSES + 1


def test_chain_has_the_vote_and_the_heartbeat_that_erased_it() -> None:
    report = played(FORGETS_VOTE, "split-vote")
    writers = [message.partition("(")[0] for message, names in causes_in(report) if "disk.voted_for" in names]
    assert writers[-2:] == ["RequestVote", "AppendEntries"], report.text


def test_chain_leaves_out_a_value_that_the_failing_step_did_not_read() -> None:
    report = played(FORGETS_VOTE, "split-vote")
    assert "  votes = {" in report.text
    timer_changes = [names for message, names in causes_in(report) if not message]  # The failing node set `votes` at its own timeout.
    assert all("votes" not in names for names in timer_changes), report.text


def test_report_marks_a_late_message_and_the_attributes_that_it_changed() -> None:
    text = played(BUGS["raft: counts the responses of an old term"].source, "late-responses").text
    assert "LATE: this message was sent at" in text
    assert "\n* match_index = {2: " in text
    assert "\n  role = 'leader'" in text
    assert "env =" not in text


def test_recording_is_repeatable_and_does_not_change_the_run() -> None:
    odd_class = "class Odd:\n    def __repr__(self):\n        return str(random.random())\n\n\nclass RaftNode:"
    source = with_attributes(SOLUTIONS["raft"], "self.odd = {Odd(), object()}").replace("class RaftNode:", odd_class)
    tracer = sys.gettrace()
    first, second, plain = (played(text, "first-election") for text in (source, source, SOLUTIONS["raft"]))
    assert json.dumps(first.trace) == json.dumps(second.trace)
    assert first.trace["messages"] == plain.trace["messages"]
    assert "{<object>, Odd()}" in first.trace["student_steps"]["texts"]
    assert sys.gettrace() is tracer


def test_run_with_too_many_changes_records_only_the_disk(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(steps, "MAX_RECORDED_CHARS", 600)
    report = played(FORGETS_VOTE, "split-vote")
    recorded = report.trace["student_steps"]
    assert 0 < recorded["with_attributes"] < len(recorded["rows"])
    assert "role =" not in report.text
    assert "  disk.voted_for = " in report.text


def test_chain_has_the_proposal_that_the_failing_step_ignored() -> None:
    report = played(BUGS["kafka: ignores a joining follower"].source, "slow-expansion")
    assert any("proposed" in names for _, names in causes_in(report)), report.text


def test_copies_of_a_message_are_not_reported_as_sent_by_the_node() -> None:
    report = played(BUGS["raft: counts a duplicated vote"].source, "duplicated-votes")
    assert report.text.count("sends to n2: AppendEntries(") == 1, report.text


def test_chain_has_every_value_of_an_earlier_term_although_other_causes_compete() -> None:
    stale = [Key("match[id]", str(peer)) for peer in (2, 3, 4, 5)]
    others = [*(Key(f"disk.{name}", is_on_disk=True) for name in "abcd"), *(Key(name) for name in "efghijkl")]
    history = [
        steps.Step(number=number, node=1, at_us=number, message=None, timer="tick", epoch=1, changes={key: steps.Change("0", "1")})
        for number, key in enumerate([*stale, *others])
    ]
    for node in (2, 3, 4):
        history.append(steps.Step(number=len(history), node=node, at_us=len(history), message=None, timer="tick", truncates_log=True))
    last = steps.Step(number=len(history), node=1, at_us=len(history), message=None, timer="tick", epoch=2)
    chain = causal_chain([*history, last], last, is_stall=False)
    assert {key for cause in chain for key in cause.keys} >= set(stale)
    assert len(chain) == MAX_CAUSES + 1


def test_long_line_of_the_students_code_is_not_wrapped() -> None:
    statement = f"self.share = len({'a long text ' * 10!r}) / 0"
    text = played(with_attributes(SOLUTIONS["raft"], statement), "first-election").text
    assert f": {statement}\n" in text


def test_exception_after_the_mistake_has_one_line_for_each_call() -> None:
    source = BUGS["raft: counts the responses of an old term"].source
    source += """

def fail():
    raise ValueError("damaged")


class RaftNode(RaftNode):
    is_damaged = False

    def on_message(self, message):
        if self.is_damaged:
            fail()
        super().on_message(message)
        self.is_damaged = max(getattr(self, "match_index", {}).values(), default=0) > len(self.disk.log)
"""
    aftermath = played(source, "late-responses").text.partition("\n!")[2]
    assert re.search(r"ValueError: damaged\n +\S+:\d+: fail\(\)\n +\S+:\d+: raise ", aftermath), aftermath
