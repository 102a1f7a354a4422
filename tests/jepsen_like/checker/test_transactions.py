"""Atomicity and exactly-once processing of the transactions in a history."""

from __future__ import annotations

from collections import Counter
from pathlib import Path
from random import Random

import pytest
from hypothesis import given
from hypothesis import strategies as st

from jepsen_like.checker import Outcome, check
from jepsen_like.checker.operations import index_history
from jepsen_like.checker.processing import processing_anomalies
from jepsen_like.checker.version_orders import version_orders
from jepsen_like.history import History, HistoryError, OpType, read_history
from tests.jepsen_like.checker.build import Script
from tests.jepsen_like.checker.transactional_log import Damage, run

INFO, FAIL = OpType.INFO, OpType.FAIL


@given(st.integers(0, 2**32))
def test_history_of_a_correct_transactional_log_is_valid(seed: int) -> None:
    history = run(Random(seed))
    assert history is not None
    verdict = check(history)
    assert verdict.outcome is Outcome.VALID, verdict.anomalies


@pytest.mark.parametrize("damage", Damage)
@given(seed=st.integers(0, 2**32))
def test_each_injected_bug_is_reported_as_its_anomaly(damage: Damage, seed: int) -> None:
    history = run(Random(seed), damage=damage)
    if history is not None:
        assert damage.value in {each.kind for each in check(history).anomalies}


def txn(script: Script, process: int, *sends: tuple[str, int, int], type: OpType = OpType.OK) -> Script:
    """A transaction of (key, offset, value)."""
    begun, ended = [["send", key, value] for key, _, value in sends], [["send", key, [offset, value]] for key, offset, value in sends]
    return script.op(process, "txn", begun, ended, type)


def test_partly_read_transaction_with_unknown_outcome_is_torn() -> None:
    script = txn(Script(), 1, ("x", 0, 10), ("y", 0, 20), type=INFO).send(2, (1, 11), key="x").send(2, (1, 21), key="y")
    (torn,) = script.poll(3, (0, 10), (1, 11), key="x").poll(3, (1, 21), key="y").verdict().anomalies
    assert torn.kind == "torn-transaction"
    assert torn.text.startswith("a transaction is partly missing: 10 of x was read, but not 20 of y")


def test_an_unknown_transaction_of_which_nothing_was_read_was_aborted() -> None:
    script = txn(Script(), 1, ("x", 0, 10), ("x", 1, 11), type=INFO).send(2, (3, 12))
    assert script.poll(3, (3, 12)).verdict().outcome is Outcome.VALID


def test_transactions_that_read_each_other_form_a_cycle() -> None:
    script = Script()
    first, second = script.begin(1, "txn", [["poll"], ["send", "x", 1]]), script.begin(2, "txn", [["poll"], ["send", "y", 2]])
    script.end(first, [["poll", {"y": [[0, 2]]}], ["send", "x", [0, 1]]])
    script.end(second, [["poll", {"x": [[0, 1]]}], ["send", "y", [0, 2]]])
    assert script.kinds() == {"G1c"}


@st.composite
def consumptions(draw: st.DrawFn) -> History:
    """Generates transactions with random reads, committed offsets and outcomes."""
    script = Script().send(9, *((offset, offset) for offset in range(6))).poll(9, *((offset, offset) for offset in range(6)))
    for number in range(draw(st.integers(1, 5))):
        records = [[offset, offset] for offset in sorted(draw(st.sets(st.integers(0, 5), max_size=4)))]
        offsets = {"x": draw(st.integers(0, 6))}
        value = 100 + number
        ended = [["poll", {"x": records}], ["send", "y", [number, value]], ["offsets", "g", offsets]]
        script.op(number, "txn", [["poll"], ["send", "y", value]], ended, draw(st.sampled_from([OpType.OK, INFO, FAIL])))
    read = draw(st.sets(st.integers(100, 104)))
    return script.poll(9, *((value - 100, value) for value in sorted(read) if value < 100 + number + 1), key="y").history()


@given(consumptions())
def test_processing_anomalies_match_the_definition(history: History) -> None:
    indexed = index_history(history)
    transactions = [each for each in indexed.completions if each.f == "txn" and each.type is not FAIL]
    read = {value for each in indexed.completions if each.ok for _, value in each.reads.get("y", ())}
    sure = [each for each in transactions if each.ok or each.sends[0][2] in read]
    taken = {id(each): {offset for offset, _ in each.reads.get("x", ()) if offset < each.consumed["g"]["x"]} for each in transactions}
    times = Counter(offset for each in sure for offset in taken[id(each)])
    twice = {offset for offset, count in times.items() if count > 1}
    never = set()
    all_taken = [
        offset
        for each in indexed.completions
        for offset, _ in each.reads.get("x", ())
        if each.f == "txn" and offset < each.consumed["g"]["x"]
    ]
    if sure and all_taken:
        passed = range(min(all_taken), max(each.consumed["g"]["x"] for each in sure))
        unsure = [each for each in transactions if each not in sure and each.sends[0][1] > max((value - 100 for value in read), default=-1)]
        never = set(passed) - {offset for each in (*sure, *unsure) for offset in taken[id(each)]}
    found = list(processing_anomalies(indexed, version_orders(indexed)))
    assert {int(each.text.split()[4]) for each in found if each.kind == "processed-twice"} == twice
    assert {int(each.text.split()[-1]) for each in found if each.kind == "not-processed"} == never


def test_negative_committed_offset_is_rejected(tmp_path: Path) -> None:
    path = tmp_path / "history.jsonl"
    begin = '{"index": 0, "time": 1, "type": "invoke", "process": 1, "f": "txn", "value": [["poll"]], "error": null}'
    end = '{"index": 1, "time": 2, "type": "ok", "process": 1, "f": "txn", "value": [["offsets", "g", {"x": -1}]], "error": null}'
    path.write_text("\n".join(['{"format": "raftkafka-history/1", "options": {}}', begin, end, '{"end": 2}']))
    with pytest.raises(HistoryError, match="line 3: not the value of a txn"):
        read_history(path)
