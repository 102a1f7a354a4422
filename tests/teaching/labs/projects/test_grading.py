"""Correct solutions of the projects score 100 whatever their design, and each typical bug gets the explanation of its cause."""

from __future__ import annotations

import os
import re
import string

import attrs
import pytest

from raftkafka.base.texts import LANGUAGES, templates_of
from raftkafka.teaching.labs.catalog import lab_of, load_exercises
from raftkafka.teaching.labs.grader import DEFAULT_SEEDS, check
from raftkafka.teaching.labs.projects.catalog import PROJECTS
from raftkafka.teaching.labs.projects.project import Project
from raftkafka.teaching.labs.report import Report
from tests.sweeps import with_sweep
from tests.teaching.labs.projects.bugs import BUGS, SOLUTIONS, edited

pytestmark = pytest.mark.slow

SEEDS = DEFAULT_SEEDS if "SOAK" in os.environ else 3


def project_of(source: str) -> Project:
    return PROJECTS[source.split()[2]]


def graded(source: str, *, seeds: int = 0, **options: object) -> Report:
    return check(project_of(source), source, seeds=seeds, **options)


def is_explained_by(report: Report, key: str, language: str = "en") -> bool:
    literals = [" ".join(literal.split()) for literal, *_ in string.Formatter().parse(templates_of(f"projects.{key}")[language])]
    return all(each in report.summary for each in literals)


@pytest.mark.parametrize("name", with_sweep(SOLUTIONS, sample=["raft", "kafka_replication"]))
def test_correct_solution_scores_100(name: str) -> None:
    report = graded(SOLUTIONS[name], seeds=SEEDS)
    assert (report.score, report.passed, report.trace) == (100, True, None), report.text


@pytest.mark.parametrize("name", BUGS)
def test_typical_bug_fails_its_stage_with_the_explanation_of_its_cause(name: str) -> None:
    bug, language = BUGS[name], LANGUAGES[list(BUGS).index(name) % 2]
    report = graded(bug.source, stages=[bug.stage], language=language)
    assert (report.status, report.score < 100) == ("failed", True)
    assert is_explained_by(report, bug.cause, language), report.text


@pytest.mark.parametrize(
    ("bug", "earlier_stage"),
    [
        ("raft: followers never apply", 1),
        ("raft: never syncs", 2),
        ("kafka: never shrinks the ISR", 1),
        ("kafka: compares only the lengths of the logs", 2),
    ],
)
def test_stage_does_not_need_the_work_of_the_next_one(bug: str, earlier_stage: int) -> None:
    assert graded(BUGS[bug].source, stages=[earlier_stage], seeds=SEEDS).score == 100


@pytest.mark.parametrize(
    ("bug", "case", "damage"),
    [
        ("raft: commits an entry of an earlier term", "figure-8", "Two state machines differ"),
        ("kafka: truncates to the high watermark", "kip-101-data-loss", "the new leader n2 does not have it"),
    ],
)
def test_report_shows_the_damage_that_follows_the_mistake(bug: str, case: str, damage: str) -> None:
    text = graded(BUGS[bug].source, stages=[BUGS[bug].stage]).text
    assert re.search(rf"\n{case}: (?s:.*)\n> (?s:.*)\n! ", text)
    assert damage in " ".join(text.partition("\n! ")[2].split())


@pytest.mark.parametrize("project", PROJECTS.values(), ids=PROJECTS)
@pytest.mark.parametrize("language", LANGUAGES)
def test_starter_is_recognized_and_earns_nothing(project: Project, language: str) -> None:
    starter = project.starter(language)
    assert lab_of(load_exercises(), starter.partition("\n")[2], language) is project
    report = check(project, starter, seeds=1, language=language)
    assert (report.status, report.score) == ("failed", 0)


def test_failure_of_a_random_run_is_shrunk_and_repeatable() -> None:
    source = edited("raft", ("        self.disk.sync()\n", '        if kind != "AppendEntries":\n            self.disk.sync()\n'))
    project = PROJECTS["raft"]
    case = project.stages[0].cases[0]  # No command is written in this case of stage 1, so only a random run can fail.
    only_random = attrs.evolve(
        project, stages=[attrs.evolve(each, cases=[attrs.evolve(case, script=lambda run: None)]) for each in project.stages]
    )
    first, second = (check(only_random, source, seeds=2, stages=[3]) for _ in range(2))
    assert first == second
    assert is_explained_by(first, "own-copy-not-synced")
    assert re.search(r"from seed \d, shrunk to [01] fault", first.text), first.text


def test_report_and_viewer_show_what_the_node_prints_and_its_own_line() -> None:
    source = edited(
        "raft", (" and is_free", ""), ("        if granted:\n", "        print('<b>voted', self.disk.voted_for)\n        if granted:\n")
    )
    report = graded(source, stages=[1], file_name="mine.py")
    assert re.search(r"print: <b>voted \d", report.text)
    assert re.search(r"mine\.py:\d+: self\.send\(request.*\n    mine\.py:\d+: self\.env\.send\(", report.text)
    assert any(text.startswith("print: <b>voted") for text in report.trace["texts"])


def test_report_blames_no_line_for_a_change_of_the_disk_that_an_earlier_line_made() -> None:
    report = graded(BUGS["kafka: counts what it has sent"].source, stages=[1], file_name="mine.py")
    assert "advanced its high watermark" in report.summary
    assert "mine.py:" not in report.text


def test_nodes_share_no_variable() -> None:
    source = edited(
        "raft",
        ("HEARTBEAT_MS = 50", "HEARTBEAT_MS = 50\nNODES = []"),
        ("self.env = env", "self.env = env; NODES.append(env); assert len(NODES) == 1"),
    )
    assert graded(source, stages=[3]).score == 100


@pytest.mark.parametrize(
    ("old", "new", "message"),
    [
        ("class RaftNode:", "class Node:", "must define the class RaftNode"),
        ("vote_granted=granted", "granted=granted", "lacks the field vote_granted"),
        ("request.candidate_id)", "request.candidate)", "RequestVote has no field 'candidate'"),
        ('self.send(request.sender, "RequestV', 'self.send(0, "RequestV', "cannot send to 0"),
        ("last_log_index=last,", "last_log_index=last, me=self,", "cannot hold a value of type RaftNode"),
        ("self.disk = env.disk", "self.disk = env.disk; self.disk.log.append(None)", "Each item must be a tuple"),
        ("self.disk.current_term += 1", "self.disk.current_term += 0.5", "disk.current_term must be an integer"),
        ("        if granted:\n", "        while True:\n            pass\n        if granted:\n", "endless loop"),
        ("        if granted:\n", "        while True:\n            self.env.send(1, 'Spam')\n        if granted:\n", "calls and messages"),
    ],
)
def test_misuse_of_the_interface_is_explained(old: str, new: str, message: str) -> None:
    project = PROJECTS["raft"]
    one_case = attrs.evolve(project, stages=[attrs.evolve(project.stages[0], cases=project.stages[0].cases[:1])])
    report = check(one_case, edited("raft", (old, new)), seeds=0)
    assert report.score == 0
    assert message in report.summary
