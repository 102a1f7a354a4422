"""Correct solutions score 100, and wrong or broken ones get a report that says what went wrong."""

from __future__ import annotations

import os
import re
import string

import attrs
import pytest

from raftkafka.base.rules import Rule
from raftkafka.base.texts import LANGUAGES, templates_of
from raftkafka.simulation.faults import Fault, FaultPlan
from raftkafka.teaching.labs import cluster_runs
from raftkafka.teaching.labs.calls import Call, parameters_of
from raftkafka.teaching.labs.contracts import CONTRACTS, mistake_in
from raftkafka.teaching.labs.event_lines import fault_name
from raftkafka.teaching.labs.grader import DEFAULT_SEEDS, check
from raftkafka.teaching.labs.small_inputs import small_calls
from raftkafka.teaching.labs.solution import Solution, SolutionError
from raftkafka.unsafe_decisions import VARIANTS, decisions_without
from tests.teaching.labs.solutions import CORRECT, LABS, WRONG, reference, source

pytestmark = [pytest.mark.slow, pytest.mark.essential]

SIMULATOR_WORDS = re.compile(r"\b[QDT]\d+[a-z]? [a-z]+-|\d ms \+\d|refuse n\d|isolate-\w+ all|below_high_watermark")
EXPLAINING_LINES = {
    ("append-entries", "always truncates"): r"(n\d)  receives entry (\d+) (?s:.*)\n>.* \1 .*\n.* \1  deletes .* last index was \2\n",
    ("truncate", "uses the high watermark"): r"\n>.* (n\d) .*\n.* \1  records-0: .*삭제합니다",
}
"""What a trace must show around the wrong answer: the origin of the deleted entry, and the faulty node's own deletion."""


def longest_phrase(key: str, language: str) -> str:
    return max((literal for literal, *_ in string.Formatter().parse(templates_of(f"labs.{key}")[language])), key=len).strip()


def unwrapped(text: str) -> str:
    return " ".join(text.split())


@pytest.mark.parametrize("lab", LABS)
def test_reference_solution_scores_100(lab: str) -> None:
    report = check(LABS[lab], reference(lab), seeds=DEFAULT_SEEDS if "SOAK" in os.environ else 3)
    assert (report.score, report.passed, report.trace) == (100, True, None), report.text


@pytest.mark.parametrize("lab", LABS)
def test_differently_written_solution_scores_100(lab: str) -> None:
    report = check(LABS[lab], CORRECT[lab], seeds=1)
    assert (report.score, report.is_safe, report.makes_progress) == (100, True, True), report.text


@pytest.mark.parametrize(("lab", "name"), WRONG)
@pytest.mark.long
def test_wrong_solution_fails_with_a_trace_and_an_explanation(lab: str, name: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(cluster_runs, "SHRINK_EVENTS", 0)
    key, text = WRONG[lab, name]
    language = LANGUAGES[list(WRONG).index((lab, name)) % 2]
    report = check(LABS[lab], text, language=language, seeds=0)
    assert report.score < 70
    assert longest_phrase(key, language) in unwrapped(report.text)
    (marked,) = (line for line in report.text.splitlines() if line.startswith(">"))
    assert report.trace is not None
    assert marked.split()[1:4] == [f"{report.trace['focus']['at'] / 1e6:.3f}", "s", *report.trace["focus"]["nodes"]]
    assert report.trace["verdict"].startswith("BROKEN")
    page = report.trace
    shown = [report.text, *page["violations"][0].values(), *(page["texts"][row[4]] for row in page["events"])]
    assert [text for text in shown if SIMULATOR_WORDS.search(text)] == []
    if (lab, name) in EXPLAINING_LINES:
        assert re.search(EXPLAINING_LINES[lab, name], report.text), report.text
    if name == "always says no":
        assert (report.is_safe, report.makes_progress) == (True, False)


def test_every_random_run_is_played_however_many_fail(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(cluster_runs, "SHRINK_EVENTS", 0)
    report = check(attrs.evolve(LABS["deduplicate"], scenarios=()), source("deduplicate", "return 'reject'"), seeds=5)
    assert "runs with random faults: 0 passed, 5 failed\n" in report.text


def test_score_does_not_depend_on_the_order_of_the_examples() -> None:
    lab = LABS["vote"]
    first, second = lab.examples[:2]
    text = f"""{CORRECT["vote"]}
correct = grant_vote
def grant_vote(**arguments):
    assert arguments == {dict(second.call.arguments)}
    return correct(**arguments)
"""
    orders = ([first] * 5 + [second] * 5, [second] * 5 + [first] * 5)
    assert [check(attrs.evolve(lab, examples=examples, scenarios=()), text, seeds=0).score for examples in orders] == [25, 25]


def test_report_counts_skipped_inputs_apart_from_failed_ones() -> None:
    text = source("elect-leader", "return [each for each in live_replicas if each in (isr or elr)][0]")
    report = check(attrs.evolve(LABS["elect-leader"], scenarios=()), text, seeds=0)
    assert re.search(r"small inputs: \d+ passed, 5 failed, \d+ skipped", report.text), report.text


@pytest.mark.parametrize("lab", LABS)
def test_every_fault_of_a_built_in_lab_has_a_name(lab: str) -> None:
    faults = [fault for scenario in LABS[lab].scenarios if scenario.plan for fault in scenario.plan.faults]
    faults += [Fault(at_ms=0, duration_ms=1, kind=kind, node="n1") for kind in LABS[lab].random_profile.faults.kinds]
    assert [fault for fault in faults if vars(fault_name(fault))["templates"] == templates_of("labs.name-other")] == []


def test_failing_run_is_shrunk_and_shows_the_damage() -> None:
    plan = FaultPlan.parse("10 ms +20 slow-disk n1 20 ms\n50 ms +20 slow-network n1 n2 5 ms\n300 ms +2000 pause n2")
    scenario = attrs.evolve(LABS["high-watermark"].scenarios[1], plan=plan)
    text = WRONG["high-watermark", "ignores min_isr"][1]
    load = lambda: Solution(text, ["advance_high_watermark"])  # noqa: E731
    failed = cluster_runs.ClusterRun(load, scenario)
    small = cluster_runs.shrunken(load, failed)
    assert small is not None and small.damage is not None
    assert small.damage.invariant.startswith("D2 ")
    assert [fault.kind for fault in small.result.plan.faults] == ["pause"]
    assert small.scenario.profile.node_count == 3


@pytest.mark.parametrize("rule", [rule for rule, (function, _) in VARIANTS.items() if function in CONTRACTS], ids=lambda rule: rule.value)
def test_contracts_reject_the_variant_of_each_disabled_rule(rule: Rule) -> None:
    name = VARIANTS[rule][0]
    variant = getattr(decisions_without(frozenset({rule})), name)
    mistakes = (mistake_in(call, variant(**call.arguments)) for call in small_calls(name))
    assert any(mistake is not None and mistake.kind == "safety" for mistake in mistakes)


def test_mistake_that_no_run_reaches_still_fails() -> None:
    never_wraps = CORRECT["deduplicate"].replace("(1, -2147483647)", "(1,)")
    report = check(LABS["deduplicate"], never_wraps, seeds=0)
    assert (report.passed, report.trace) == (False, None)
    assert "The sequence numbers start again at 0." in report.text


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        (LABS["vote"].starter("en"), "not written yet"),
        (LABS["vote"].starter("ko"), "not written yet"),
        (
            source("vote", "print('term', current_term)\nreturn 1 / 0"),
            "term 3 Your code raised ZeroDivisionError: division by zero vote.py:4",
        ),
        (source("vote", "while True: pass"), "endless loop. It was stopped here after 1,000,000 steps: vote.py:3: while True: pass"),
        (source("vote", "while True:\n  try: last_log_term += 1\n  except: pass"), "endless loop"),
        (source("vote", "return grant_vote(**locals())"), "RecursionError"),
        (source("vote", "raise SystemExit(0)"), "SystemExit"),
        (source("vote", "return 'yes'"), "grant_vote returned 'yes', but its result must be True or False."),
        (source("vote", "pass"), "Is a return statement missing?"),
        (source("vote", "raise ValueError('\\x1b[2J')"), "ValueError: \\x1b[2J"),
        (source("vote", "return (True"), "not valid Python: '(' was never closed vote.py:3"),
        ("while True:\n    x = 1", "endless loop"),
        ("def grant_vote(term): return True", "must have these parameters: def grant_vote(candidate_id,"),
        ("\0", "not valid Python"),
        ("", "does not define the function grant_vote"),
    ],
    ids=lambda value: value[:24] if value.isprintable() else "",
)
def test_code_that_does_not_run_gets_a_clear_message(text: str, expected: str) -> None:
    report = check(LABS["vote"], text)
    assert (report.status, report.score) == ("error", 0)
    assert expected in unwrapped(report.text)


def test_exception_inside_a_node_is_shown_in_its_run() -> None:
    report = check(
        LABS["elect-leader"], source("elect-leader", "return [each for each in live_replicas if each in (isr or elr)][0]"), seeds=0
    )
    assert "YOUR elect_leader FAILS" in report.text
    assert "IndexError" in report.summary
    assert report.trace is not None


def test_solution_cannot_change_the_state_of_a_node() -> None:
    call = Call("elect_leader", {"live_replicas": [1], "isr": [1], "elr": []})
    assert Solution(source("elect-leader", "return isr.pop()"), [call.function]).answer(call) == 1
    assert call.arguments["isr"] == [1]


def test_bool_is_not_accepted_as_a_number() -> None:
    with pytest.raises(SolutionError, match="returned False"):
        Solution(source("elect-leader", "return False"), ["elect_leader"]).answer(LABS["elect-leader"].examples[0].call)


@pytest.mark.parametrize("lab", LABS)
def test_task_describes_every_parameter_in_both_languages(lab: str) -> None:
    each = LABS[lab]
    for texts in (each.titles, each.tasks, *(item.situation for item in each.examples), *(item.situation for item in each.scenarios)):
        assert texts["en"].isascii() and not texts["ko"].isascii()
    for language in LANGUAGES:
        assert [name for function in each.functions for name in parameters_of(function) if f"    {name} " not in each.tasks[language]] == []
