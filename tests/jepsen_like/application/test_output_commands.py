"""An output command prints all its records each time. The run searches only the new lines, and does not pause while it needs them."""

from __future__ import annotations

import contextlib
from pathlib import Path
from types import SimpleNamespace
from unittest import mock

import pytest
import time_machine
from hypothesis import given
from hypothesis import strategies as st

from jepsen_like.application.checks.recovery_state import InputState
from jepsen_like.application.inputs.ids import IdFinder
from jepsen_like.application.inputs.settings import Input, InputRecord
from jepsen_like.application.live.flow import Flow
from jepsen_like.application.observations import Observations
from jepsen_like.application.outputs import commands
from jepsen_like.application.outputs.appearances import Appearance, Position
from jepsen_like.application.outputs.printout import Printout
from jepsen_like.application.outputs.settings import Outputs
from raftkafka.cluster.waiting import wait_until
from tests.jepsen_like.application.pipelines import IDS, A, B, C

LINES = st.lists(st.lists(st.sampled_from([*IDS, "other"]), max_size=3).map(" ".join).map(str.encode), max_size=6)
EMPTY = Printout("out", dict.fromkeys(IDS, 0.0))


@given(st.lists(LINES, max_size=5), st.sampled_from([0, 2]))
def test_each_printout_equals_a_search_of_all_its_lines(printouts: list[list[bytes]], late_report_s: float) -> None:
    finder = IdFinder(IDS)
    before = EMPTY
    for now_s, lines in enumerate(printouts):
        expected: dict[str, list[Appearance]] = {}
        for number, line in enumerate(lines, 1):
            for rank, (record_id, count) in enumerate(finder.count(line).items()):
                expected.setdefault(record_id, []).append(Appearance("out", None, Position(number, rank), count, hash(line), 0.0))
        after = before.followed_by(lines, finder, now_s=now_s, late_report_s=late_report_s)
        assert dict(after) == expected
        for unchanged in set(IDS) - after.changed_ids:
            assert sorted(each.content for each in before.get(unchanged, ())) == sorted(each.content for each in after.get(unchanged, ()))
        before = after


def test_id_that_is_reported_after_it_was_printed_is_found() -> None:
    finder = IdFinder()
    printout = EMPTY.followed_by([A.encode()], finder, now_s=0, late_report_s=10)
    finder.add(A)
    assert A in printout.followed_by([A.encode()], finder, now_s=60, late_report_s=10)


def test_awaited_command_runs_again_at_once_and_only_its_new_line_is_searched(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def start(file: Path) -> SimpleNamespace:
        file.write_text(f"{B}\n{C}\n{A}\n" if reader.read_s else f"{A}\n{B}\n")
        return SimpleNamespace(complete=lambda _: None, kill=lambda: None)

    def has_read_again() -> bool:
        reader.take_changed_ids()
        reader.hurry()
        return C in reader.printout

    monkeypatch.setattr(commands, "MIN_PAUSE_S", 3600)
    finder = mock.Mock(wraps=IdFinder(IDS))
    reader = commands.CommandReader("out", start, finder, tmp_path / "output")
    reader.follow()
    try:
        wait_until(has_read_again)
    finally:
        reader.stop_following()
    assert finder.count.call_count == 3


def flow_with_command(launcher: mock.Mock, scratch: Path) -> Flow:
    watch = SimpleNamespace(now=lambda: contextlib.nullcontext(Observations()))
    return Flow(Input(topic="in"), Outputs(commands=["list"]), launcher=launcher, watch=watch, bootstrap="", scratch=scratch, faults_s=1)


def test_command_pauses_only_after_the_measurement(tmp_path: Path) -> None:
    flow = flow_with_command(mock.Mock(), tmp_path)
    with mock.patch.object(flow.command_readers[0], "hurry") as hurry:
        flow.refresh()
        hurry.assert_called_once()
        flow.pacer.begin_faults(usual_delay_s=0, faults_s=1)
        flow.refresh()
        hurry.assert_called_once()


def test_input_slows_down_only_when_a_reading_shows_a_backlog(tmp_path: Path) -> None:
    launcher = mock.Mock()
    launcher.start.return_value.complete.return_value = None
    flow = flow_with_command(launcher, tmp_path)
    flow.pacer.begin_faults(usual_delay_s=0, faults_s=1)
    (tmp_path / "output-0").write_text(A)
    with time_machine.travel(10, tick=False) as clock, mock.patch.object(flow.feeder, "set_pace") as set_pace:
        flow.feeder.ledger.add(InputRecord(A))
        flow.feeder.ledger.accept(A)
        for _ in range(2):
            flow.command_readers[0].read()
            clock.shift(30)
            flow.refresh()
    assert [call.args[0] for call in set_pace.call_args_list] == [40, 8]


def test_line_is_undated_unless_a_later_input_or_a_successful_reading_shows_when_it_was_written(tmp_path: Path) -> None:
    def read(lines: list[str], failure: str | None = None) -> None:
        (tmp_path / "output-0").write_text("\n".join(lines))
        launcher.start.return_value.complete.return_value = failure
        flow.command_readers[0].read()
        flow.refresh()
        clock.shift(1)

    launcher = mock.Mock()
    flow = flow_with_command(launcher, tmp_path)
    ledger = flow.feeder.ledger
    with time_machine.travel(10, tick=False) as clock:
        ledger.add(InputRecord(A))
        ledger.add(InputRecord(B))
        read([])
        wait_began_s = 10.5
        ledger.add(InputRecord(C))
        read([], failure="exited with code 7")
        read([A, C])
        read([A, C, B])
    inputs = InputState(
        fed=ledger.all(),
        output_s={fed.id: flow.completed_s(fed) for fed in ledger.all()},
        last_absent_s={fed.id: flow.last_absent_s(fed) for fed in ledger.all()},
    )
    assert list(inputs.undated_output_s(wait_began_s)) == [A]
