"""Checks that every text of the viewer exists in English and in Korean."""

from __future__ import annotations

import json
import re
from importlib import resources
from pathlib import Path
from typing import Any

import pytest

import raftkafka
from raftkafka.base.rule_texts import RULE_TEXTS
from raftkafka.faults.kinds import Runtime, kinds_of
from raftkafka.simulation.invariants.registry import INVARIANTS
from raftkafka.trace import phrases
from tests.trace.viewer_scripts import left_in_english, translated
from tests.trace.violation_messages import violation_messages

OBSERVED = re.compile(r"\bobserved?\(\s*\"([a-z-]+)\"")
"""Matches the calls with which nodes report events."""


def table(name: str) -> Any:
    """Returns the object that a text file of the viewer defines, which must be strict JSON."""
    text = (resources.files("raftkafka.trace") / "viewer" / name).read_text(encoding="utf-8")
    return json.JSONDecoder().raw_decode(text, text.index("= {") + 2)[0]


def placeholders(text: str) -> set[str]:
    return set(re.findall(r"\{(\w+)\}", text))


def test_translations_use_only_placeholders_of_the_english_text() -> None:
    assert [phrase for phrase, other in table("ko.js")["sentences"].items() if placeholders(other) - placeholders(phrase)] == []


def test_safety_rules_invariants_and_faults_are_translated() -> None:
    rules = {sentence for text in RULE_TEXTS.values() for sentence in (text.sentence, text.hazard)}
    invariants = {invariant.statement for invariant in INVARIANTS.values()}
    assert {*rules, *invariants, *kinds_of(Runtime.SIMULATOR)} - table("ko.js")["sentences"].keys() == set()


def test_node_events_are_translated() -> None:
    tables = [phrases._QUORUM_PHRASES, phrases._QUORUM_LOG_PHRASES, *(each for _, each in phrases._TABLES)]
    korean = table("ko.js")["sentences"].keys()
    assert {phrase for each in tables for phrase in each.values()} - korean == set()
    source = "\n".join(path.read_text(encoding="utf-8") for path in Path(str(raftkafka.__file__)).parent.rglob("*.py"))
    others = set(OBSERVED.findall(source)) - {kind for each in tables for kind in each} - {*phrases.REPEATED}
    assert {"log-tail-truncated", "group-stable"} <= others
    plain = {kind.replace("-", " ") for kind in others}
    assert {each for each in plain if each not in korean and f"{{group}} {each}" not in korean} == set()


@pytest.mark.node
def test_violation_messages_are_translated() -> None:
    message = sorted(violation_messages())
    assert len(message) > 100
    assert left_in_english(message) == []


@pytest.mark.node
def test_nested_texts_are_translated() -> None:
    assert translated(["begins: 1500 ms +1200 kill n2", "epoch 1 → 2: node 3 asks for votes", "c1: unknown words", "n1"]) == [
        "장애 시작: 1500ms부터 1200ms 동안 강제 종료 n2",
        "에포크가 1에서 2로 바뀝니다: 노드 3이 투표를 요청합니다",
        "c1: unknown words",
        "n1",
    ]
