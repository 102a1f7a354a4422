"""Checks the cases, the summary and the page without a chaos run. `make chaos-clients` makes the runs."""

from __future__ import annotations

import json
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import pytest

from tests.client_table.cases import BUGS, FURTHER_BUGS, LIBRARIES, MODE_OPTIONS, SERVICES, Client
from tests.client_table.on_kafka import blamed_fault_texts
from tests.client_table.page import BEGIN, END, PAGE, table, with_table
from tests.client_table.reports import Confirmation, Report, find_reports, write_label
from tests.client_table.suite import Outcome, select_cases, summarize
from tests.jepsen_like.buggy_services.runner import Run

SARAMA = Client.parse("sarama")


def fault(kind: str, recovery_s: float | None) -> dict[str, Any]:
    return {"kind": kind, "text": f"{kind} node 1", "at_s": 1.0, "recovery_s": recovery_s}


def write_report(
    folder: Path, faults: Sequence[dict[str, Any]], *, client: Client = SARAMA, seed: int = 1, is_stalled: bool = False
) -> None:
    """Writes a report that passes, or that blames its last fault for a stall."""
    stall = {"kind": "stopped-working", "severity": "error", "allowed": False, "causes": [{"fault": faults[-1]}, {"fault": None}]}
    content = {"result": "failed" if is_stalled else "passed", "faults": faults, "findings": [stall] if is_stalled else []}
    folder.mkdir(exist_ok=True)
    (folder / "report.json").write_text(json.dumps(content))
    write_label(folder, client, seed)


def column(folder: Path, first_cell: str) -> list[str]:
    rows = [line.strip("| ").split(" | ") for line in table(find_reports([folder])).splitlines()]
    position = rows[0].index(first_cell)
    return [cells[position] for cells in rows[3:]]


def outcome(client: Client, seed: int, result: str, *errors: str, is_confirmed: bool = False) -> Outcome:
    return Outcome(client, Run(seed=seed, result=result, errors=[(kind, None) for kind in errors], seconds=1.0, path=Path()), is_confirmed)


def test_every_library_has_a_service_with_its_modes() -> None:
    assert {path.parent.name for path in SERVICES.glob("*/chaos.toml")} == set(LIBRARIES)
    for library in LIBRARIES.values():
        source = "".join(path.read_text() for path in (SERVICES / library.name).glob("*.*"))
        assert set(library.modes) <= set(MODE_OPTIONS)
        assert all(f'"{mode}"' in source for mode in library.modes[1:])


def test_every_bug_names_a_mode_of_its_library() -> None:
    for bug in (*BUGS.values(), *FURTHER_BUGS.values()):
        assert bug.mode in LIBRARIES[bug.library].modes


def test_names_select_bugs_current_versions_and_other_versions() -> None:
    cases = select_cases(["java-13563", "sarama", "franz-go@1.15.0:keyless"])
    assert [(case.role, str(case.client)) for case in cases] == [
        ("buggy", "java@3.1.0:assign"),
        ("fixed", "java@3.2.0:assign"),
        ("current", f"sarama@{SARAMA.version}"),
        ("other", "franz-go@1.15.0:keyless"),
    ]
    assert [case.client.library for case in select_cases([], only="current")] == list(LIBRARIES)


@pytest.mark.parametrize(("name", "complaint"), [("samara", "no library"), ("kafkajs:rack", "no mode"), ("sarama@a/b", "slash")])
def test_invalid_name_is_rejected(name: str, complaint: str) -> None:
    with pytest.raises(ValueError, match=complaint):
        select_cases([name])


def test_summary_counts_bugs_by_seed_and_lists_unexpected_outcomes() -> None:
    first, second = BUGS["kafka-python-3106"], BUGS["java-13563"]
    outcomes = [
        outcome(first.buggy, 1, "passed"),
        outcome(first.buggy, 2, "failed"),
        outcome(first.fixed, 1, "passed"),
        outcome(second.buggy, 1, "unknown"),
        outcome(second.fixed, 1, "failed"),
        outcome(SARAMA, 1, "failed", is_confirmed=True),
    ]
    totals, problems = summarize(select_cases([first.name, second.name, "sarama", "kafka-go"]), outcomes, first_seed=1)
    assert [line.rpartition(": ")[2] for line in totals] == ["0 of 2", "1 of 2", "1 of 2", "0 of 2"]
    assert [line.rpartition(": ")[2] for line in problems] == ["the bug was not found", "failed with seed 1", "not built"]


@pytest.mark.parametrize(("error", "problem"), [("input-lost", "the bug was not found"), ("stopped-working", "failed with seed 1")])
def test_error_of_a_remaining_bug_counts_for_neither_version(error: str, problem: str) -> None:
    cases = select_cases(["kafkajs-453"])
    _, problems = summarize(cases, [outcome(case.client, 1, "failed", error) for case in cases], first_seed=1)
    assert [line.rpartition(": ")[2] for line in problems] == [problem]


def test_table_has_the_longest_recovery_of_the_last_run_of_each_seed(tmp_path: Path) -> None:
    write_report(tmp_path / "1", [fault("kill", 99.0)])
    write_report(tmp_path / "2", [fault("inject-error", None), fault("kill", 1.0), fault("pause", 30.04)])
    write_report(tmp_path / "3", [fault("kill", 2.5)], seed=2)
    write_report(tmp_path / "4", [fault("isolate", 99.0)], client=Client("sarama", "1.30.1"))
    assert column(tmp_path, "mode `plain`") == ["runs", "result", "`kill`", "`pause`"]
    assert column(tmp_path, "sarama") == ["2", "passed", "2.5 s", "30.0 s"]
    assert column(tmp_path, "java") == ["0", "not run", "-", "-"]


@pytest.mark.parametrize("symptom", [None, "none", "not-tested", "exited", "stalled"])
def test_table_states_a_failure_only_after_the_same_symptom_on_apache_kafka(tmp_path: Path, symptom: str | None) -> None:
    write_report(tmp_path, [fault("kill", None)], is_stalled=True)
    if symptom:
        Confirmation(system="Apache Kafka", faults=["kill n1"], symptom=symptom, details=[]).write(tmp_path)
    expected = ["failed: `stopped-working`", "no recovery"] if symptom == "stalled" else ["not confirmed", "not confirmed"]
    assert column(tmp_path, "sarama") == ["1", *expected]


def test_stall_on_apache_kafka_confirms_only_its_own_kind_of_fault(tmp_path: Path) -> None:
    write_report(tmp_path, [fault("incomplete-metadata", None)], is_stalled=True)
    Confirmation(system="Apache Kafka", faults=["pause n1"], symptom="stalled", details=[]).write(tmp_path)
    assert column(tmp_path, "sarama")[-1] == "not confirmed"


def test_each_further_mode_has_a_table_of_its_own(tmp_path: Path) -> None:
    write_report(tmp_path, [fault("kill", 1.0)], client=Client.parse("sarama:pipelined"))
    plain, pipelined = table(find_reports([tmp_path])).split("\n\n")
    assert "`kill`" not in plain
    assert pipelined.startswith("| mode `pipelined` | sarama |\n") and pipelined.endswith("| `kill` | 1.0 s |")


def test_only_the_table_of_the_page_is_replaced() -> None:
    page = PAGE.read_text()
    before, after = page.partition(BEGIN)[0], page.partition(END)[2]
    assert with_table(page, []) == f"{before}{BEGIN}\n\n{table([])}\n\n{END}{after}"


def test_blamed_fault_is_taken_from_the_plan(tmp_path: Path) -> None:
    write_report(tmp_path, [fault("pause", 1.0), fault("kill", None)], is_stalled=True)
    (tmp_path / "faults.plan").write_text("# pause node 1\n0 ms +10 pause n1\n# kill node 1\n50 ms +10 kill leader:in:0\n")
    assert blamed_fault_texts(Report.read(tmp_path)) == ["kill leader:in:0"]
