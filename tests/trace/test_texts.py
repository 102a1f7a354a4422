"""Checks that a trace carries the translations of the texts that the viewer shows."""

from __future__ import annotations

import ast
import json
import re
from collections.abc import Iterator
from pathlib import Path

import attrs
import pytest

import raftkafka.simulation
from raftkafka.base.observed import observed
from raftkafka.base.rules import Rule
from raftkafka.base.texts import catalogue, joined, phrase, translate
from raftkafka.simulation.faults import Fault
from raftkafka.simulation.profiles import load_profile
from raftkafka.simulation.run import run_seed
from raftkafka.simulation.trace_recorder import RunRecorder
from raftkafka.simulation.world import World
from raftkafka.trace.buffer import in_all_languages
from raftkafka.trace.phrases import describe
from tests.simulation.counterexample import failure_without, read
from tests.trace.viewer_scripts import evaluated

EMPTY_TRACE = {"lanes": ["n1"], "nodes": 1, "end_us": 9, "messages": [], "replicas": [], "machines": {}, "subjects": [""]}
SHOWN = "showTrace(given); return [localized(trace).title, ...model.events.map((event) => event.shown)];"


def korean_event(kind: str, **fields: object) -> str:
    description = describe(observed(kind, **fields))
    assert description is not None
    return translate(description.text, "ko")


def test_nested_texts_are_translated() -> None:
    begins = phrase("events.fault-begins", fault=Fault.parse("1500 ms +1200 kill n2"))
    assert (begins, translate(begins, "ko")) == ("begins: 1500 ms +1200 kill n2", "장애 시작: 1500ms부터 1200ms 동안 강제 종료 n2")
    reason = phrase("reasons.asks-for-votes", source=3)
    assert korean_event("epoch-increased", was=1, epoch=2, reason=reason) == "에포크가 1에서 2로 바뀝니다: 노드 3이 투표를 요청합니다"
    assert korean_event("heartbeat-rejected", error="NOT_CONTROLLER").endswith("활성 컨트롤러가 아닙니다 (NOT_CONTROLLER)")
    assert korean_event("group-stable", group="g", size=2) == "g 그룹이 안정 상태가 됩니다: size 2"


def test_rewording_the_english_keeps_the_translation(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(catalogue("nodes")["election.candidate"], "en", "campaigns for epoch {epoch}")
    assert korean_event("candidate", epoch=4) == "에포크 4의 리더 선출을 시작합니다"


@pytest.mark.node
def test_viewer_shows_the_translations_of_a_trace_and_the_english_of_an_older_one() -> None:
    texts = ["machine", phrase("events.killed"), "unknown words"]
    trace = {
        **EMPTY_TRACE,
        "title": joined(", ", [phrase("events.seed", seed=7)]),
        "texts": texts,
        "events": [[1, 0, 0, 0, 1], [2, 0, 0, 0, 2]],
    }
    assert evaluated(SHOWN, in_all_languages(trace)) == ["시드 7", "강제 종료됩니다", "unknown words"]
    assert evaluated(SHOWN, json.loads(json.dumps(trace))) == ["seed 7", "is killed", "unknown words"]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("profile", "english"),
    [
        ("reassignment", ["^reassign ", "^cancel reassignment ", "throttle "]),
        ("compacted-transactions", [": committed$", ": aborted$"]),
        ("late-batches", [": failed: ", "in time$"]),
        ("compaction", ["^put ", "^read ", " in generation | at epoch "]),
    ],
)
def test_lines_of_the_simulated_clients_are_translated(profile: str, english: list[str]) -> None:
    recorders: list[RunRecorder] = []

    def watch(world: World) -> RunRecorder:
        recorders.append(RunRecorder(world))
        return recorders[0]

    result = run_seed(1, profile=attrs.evolve(load_profile(profile), duration_ms=2_500), watch=watch)
    content = recorders[0].content(result)
    lines = [content["texts"][text] for _, _, category, _, text in content["events"] if content["texts"][category] == "client"]
    for pattern in english:
        korean = [translate(line, "ko") for line in lines if re.search(pattern, line)]
        assert korean, pattern
        assert [line for line in korean if re.search(pattern, line)] == []


@pytest.mark.slow
def test_violation_that_a_consumer_finds_is_translated() -> None:
    example = read(Rule("set-max-timestamp-from-records"))
    failure = failure_without(example.rule, example.case, example.seed)
    assert failure is not None
    assert "배치의 최대 타임스탬프는 -1이지만" in translate(failure.text, "ko")


def literal_sentences(expression: ast.expr, function: ast.FunctionDef) -> Iterator[str]:
    """Yields the string literals that an expression can evaluate to."""
    match expression:
        case ast.Constant(value=str()) | ast.JoinedStr():
            yield ast.unparse(expression)
        case ast.IfExp(body=body, orelse=other):
            yield from (*literal_sentences(body, function), *literal_sentences(other, function))
        case ast.Name(id=name):
            for node in ast.walk(function):
                if isinstance(node, ast.Assign) and ast.unparse(node.targets[0]) == name:
                    yield from literal_sentences(node.value, function)


@pytest.mark.slow
def test_no_invariant_reports_its_violation_in_english_only() -> None:
    paths = (Path(raftkafka.simulation.__file__).parent / "invariants").glob("*.py")
    functions = [node for path in paths for node in ast.walk(ast.parse(path.read_bytes())) if isinstance(node, ast.FunctionDef)]
    calls = [
        (call, each) for each in functions for call in ast.walk(each) if isinstance(call, ast.Call) and ast.unparse(call.func) == "Breach"
    ]
    assert len(calls) > 100
    assert [text for call, function in calls for text in literal_sentences(call.args[0], function)] == []
