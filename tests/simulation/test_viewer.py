"""The HTML viewer of a run, and the messages and trace lines that it shows."""

from __future__ import annotations

import json
import re
from functools import cache
from typing import Any

import attrs
import pytest

from raftkafka.simulation.faults import Fault, FaultPlan
from raftkafka.simulation.profiles import Profile
from raftkafka.simulation.run import Result, run_seed
from raftkafka.simulation.trace_recorder import RunRecorder, page_of
from raftkafka.simulation.world import World
from raftkafka.trace.event_log import EventLog, TraceLine
from raftkafka.trace.phrases import Category

SEED = 3
PROFILE = Profile(duration_ms=900)
PLAN = FaultPlan((Fault(at_ms=200, duration_ms=300, kind="kill", node="n2"),))


def run(watch: Any = None) -> Result:
    return run_seed(SEED, profile=PROFILE, plan=PLAN, watch=watch)


def record_run() -> tuple[RunRecorder, Result]:
    recorders: list[RunRecorder] = []

    def watch(world: World) -> RunRecorder:
        recorders.append(RunRecorder(world))
        return recorders[0]

    result = run(watch)
    return recorders[0], result


@cache
def recorded_run() -> tuple[RunRecorder, Result]:
    """Returns one cached recording for all tests that only read it."""
    return record_run()


@cache
def page() -> str:
    return page_of(*recorded_run(), command="make sim SEED=3")


@cache
def content() -> Any:
    found = re.search(r'<script id="film" type="application/json">(.*?)</script>', page(), re.DOTALL)
    assert found is not None
    return json.loads(found[1])


@cache
def lines() -> tuple[TraceLine, ...]:
    output: list[TraceLine] = []
    run(lambda world: EventLog(world, output.append))
    return tuple(output)


@pytest.mark.slow
def test_recording_does_not_change_the_run() -> None:
    _, result = recorded_run()
    assert result.digest == run().digest


@pytest.mark.slow
def test_equal_runs_give_equal_pages() -> None:
    assert page_of(*record_run(), command="make sim SEED=3") == page()


@pytest.mark.slow
def test_a_page_needs_no_network() -> None:
    program = page().replace(json.dumps(content()), "")
    assert not re.search(r"https?:|//[a-z]+\.|src=|href=|url\(|import\s|fetch\(|XMLHttpRequest", program)


def test_a_page_holds_messages_events_faults_and_states() -> None:
    output = content()
    texts = output["texts"]
    names = {texts[row[6]] for row in output["messages"]}
    assert {"PreVote", "Vote", "Append", "Produce", "Fetch", "RegisterBroker"} <= names
    assert {Category.ELECTION.value, Category.LEADER.value, Category.HIGH_WATERMARK.value, Category.FAULT.value} <= {
        texts[row[2]] for row in output["events"]
    }
    assert [row[3] for row in output["faults"]] == ["kill"]
    assert {"quorum", "records-0"} <= {each["subject"] for each in output["replicas"]}
    assert [state for _, state in output["machines"]["n2"]] == ["up", "down", "up"]


def test_messages_arrive_after_they_are_sent_or_never() -> None:
    arrivals = [(row[0], row[1]) for row in content()["messages"]]
    assert all(arrived == -1 or arrived > sent for sent, arrived in arrivals)
    assert sum(arrived == -1 for _, arrived in arrivals) < len(arrivals) / 10


def test_no_message_is_unreadable() -> None:
    output = content()
    assert "unreadable" not in {output["texts"][row[6]] for row in output["messages"]}


def test_markup_in_the_data_is_escaped() -> None:
    recorded, result = recorded_run()
    strange = attrs.evolve(result, profile=attrs.evolve(PROFILE, name="</script><b><!--<script>{{data}}"))
    saved = page_of(recorded, strange)
    assert "</script><b>" not in saved
    assert "<!--<script>" not in saved
    assert saved.count('"messages":') == 1


def test_a_page_opens_after_the_fault() -> None:
    moment = content()["moment"]
    assert moment["from"] < moment["at"] < moment["to"]
    assert moment["at"] >= content()["faults"][0][0]


# The trace


@pytest.mark.slow
@pytest.mark.parametrize(
    "output",
    [
        r"n\d election quorum LEADS the quorum in epoch 1 from offset 0",
        r"n\d→n\d raft quorum Vote reply epoch 1, granted",
        r"n\d leader records-0 LEADS in epoch 0 from offset 0, hw 0, isr [\d,]+",
        r"n\d hw records-0 hw \d+ → \d+, log ends at \d+, epoch 0",
        r"c\d client send records-0 .* ok",
    ],
)
def test_trace_lines_name_node_partition_epoch_and_offset(output: str) -> None:
    assert any(re.fullmatch(rf"\d+\.\d{{6}} {output}", " ".join(str(line).split())) for line in lines())


def test_the_lines_of_a_trace_are_in_columns() -> None:
    text = str(TraceLine(at_us=1_234_567, who="n1→n2", what=Category.RAFT, where="quorum", text="Vote epoch 1"))
    assert text == "    1.234567  n1→n2   raft      quorum               Vote epoch 1"


def test_faults_are_marked() -> None:
    marked = [str(line).split(maxsplit=4)[3:] for line in lines() if str(line).startswith("!")]
    assert marked == [["fault", "begins: 200 ms +300 kill n2"], ["fault", "ends: 200 ms +300 kill n2"], ["fault", "heals"]]


@pytest.mark.slow
def test_heartbeats_and_fetches_appear_only_in_verbose_traces() -> None:
    output: list[TraceLine] = []
    run(lambda world: EventLog(world, output.append, verbose=True))
    assert any("Fetch" in line.text for line in output)
    assert not any(line.what is Category.MESSAGE for line in lines())
