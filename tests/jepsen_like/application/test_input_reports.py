"""Tests which lines of an input command make an input required."""

from __future__ import annotations

import pytest

from jepsen_like.application.inputs.command_reports import ReportReader
from jepsen_like.application.inputs.ledger import Ledger
from jepsen_like.application.inputs.settings import InputRecord
from jepsen_like.application.inputs.source import FeedError

UUID = "1b4e28ba-2fa1-41d2-883f-0016d3cca427"


def read(*lines: str, has_duplicates: bool = False) -> tuple[Ledger, list[str]]:
    """Returns the ledger and the log after a command that was given two ids has printed the lines."""
    ledger = Ledger()
    ledger.add(InputRecord("900000001"))
    ledger.add(InputRecord("900000002"))
    log: list[str] = []
    reader = ReportReader(ledger, log=log.append, has_duplicates=has_duplicates)
    for line in lines:
        reader.read(line)
    return ledger, log


def accepted(ledger: Ledger) -> list[tuple[str, str | None]]:
    return [(fed.id, fed.key) for fed in ledger.all() if fed.accepted_s is not None]


@pytest.mark.parametrize(
    ("line", "record_id", "key"),
    [
        ("900000001", "900000001", None),
        (" 900000001\r", "900000001", None),
        ("900000001 key=Ada Lovelace", "900000001", "Ada Lovelace"),
        ("900000001\tord_100001 key=c7\r", "ord_100001", "c7"),
        (f"900000001 {UUID}", UUID, None),
        (UUID, UUID, None),
        ("100001 key=c7", "100001", "c7"),
    ],
)
def test_report_accepts_one_input_even_if_it_is_repeated(line: str, record_id: str, key: str | None) -> None:
    ledger, log = read(line, "", line)
    assert accepted(ledger) == [(record_id, key)]
    assert len(ledger.all()) == 2
    assert ledger.finder.find(record_id.encode()) == [record_id]
    assert log == []


@pytest.mark.parametrize(
    "line",
    [
        '{"id": "900000001"}',
        '{"ok":true}900000001',
        "OK900000001",
        "sending 900000001",
        "900000001 failed",
        "900000001 0.004312",
        "900000001 failed with 503",
        "Accepted",
        "201",
        "2030-01-02T03:04:05Z",
        "2030-01-02",
        "127.0.0.1:8080",
        f'"{UUID}"',
    ],
)
def test_other_output_is_logged_and_accepts_nothing(line: str) -> None:
    ledger, log = read(line)
    assert accepted(ledger) == []
    assert log == [line]


def test_word_that_looks_like_a_made_id_is_other_output_if_the_command_reports_the_ids_of_the_run() -> None:
    ledger, log = read("worker-1", "900000001", "worker-2")
    assert accepted(ledger) == [("900000001", None)]
    assert log == ["worker-1", "worker-2"]


def test_every_id_that_the_service_makes_for_one_input_is_required() -> None:
    ledger, _ = read("900000001 order-1", "900000001 order-2")
    assert accepted(ledger) == [("order-1", None), ("order-2", None)]


def test_made_id_that_could_hide_a_loss_is_an_error() -> None:
    with pytest.raises(FeedError, match="'17' for 900000001, which is too short"):
        read("900000001 17")
    with pytest.raises(FeedError, match="for both 900000001 and 900000002"):
        read("900000001 order-1", "900000002 ORDER-1")


def test_duplicates_need_reports_that_name_the_ids_of_the_run() -> None:
    with pytest.raises(FeedError, match="must print ID MADE_ID"):
        read(*(f"order-{number}" for number in range(20)), has_duplicates=True)
