"""Tests the pace of the input, and the feeder with real shell commands and with real brokers."""

from __future__ import annotations

import shlex
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
from confluent_kafka import Consumer, Message, TopicPartition

from jepsen_like.application.inputs.command_source import MAX_UNREAD_IDS
from jepsen_like.application.inputs.feeder import Feeder
from jepsen_like.application.inputs.pace import BURST_S, Pace
from jepsen_like.application.inputs.settings import Header, Input, InputRecord
from jepsen_like.application.processes.command import Command
from raftkafka.cluster.waiting import wait_until
from raftkafka.testing import Cluster
from tests.cluster.real_cluster import RealCluster

pytestmark = pytest.mark.slow

StartFeeder = Callable[..., Feeder]


def take_all(pace: Pace, now_s: float) -> int:
    pace.refill(now_s)
    count = 0
    while pace.is_due():
        pace.take()
        count += 1
    return count


@pytest.mark.parametrize(("records_per_s", "expected"), [(0.5, 6), (10, 101), (2_000, 20_001)])
def test_pace_begins_at_once_and_keeps_its_rate_although_it_is_polled_unevenly(records_per_s: float, expected: int) -> None:
    pace = Pace()
    pace.set_rate(records_per_s, limit=None)
    assert pace.is_due()
    assert sum(take_all(pace, step * 0.07) for step in range(143)) == expected


def test_pace_does_not_make_up_for_the_past() -> None:
    pace = Pace()
    pace.set_rate(40, limit=None)
    for step in range(100):
        pace.refill(step * BURST_S)
    assert take_all(pace, 1_000) == 11


def test_extra_inputs_stay_within_the_limit() -> None:
    pace = Pace()
    pace.set_rate(0, limit=5)
    pace.add_extra(8)
    assert take_all(pace, 0) == 5
    assert take_all(pace, 1) == 0
    pace.set_rate(0, limit=None)
    assert take_all(pace, 2) == 0


@pytest.fixture
def start_feeder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[StartFeeder]:
    """Starts a feeder whose command runs in `tmp_path`, and makes `count` inputs due."""
    monkeypatch.delenv("PYTHONUNBUFFERED", raising=False)
    feeders = []

    def start_command(text: str, stdin: int, stdout: int) -> Command:
        return Command(text, variables={}, log=tmp_path / "input.log", stdin=stdin, stdout=stdout, directory=tmp_path)

    def start(*, count: int, bootstrap: str = "", **settings: Any) -> Feeder:
        feeder = Feeder(Input(**settings), bootstrap=bootstrap, start_command=start_command)
        feeders.append(feeder)
        feeder.burst(count)
        feeder.start()
        return feeder

    yield start
    for feeder in feeders:
        feeder.close()


def accepted_ids(feeder: Feeder) -> list[str]:
    return [fed.id for fed in feeder.ledger.all() if fed.accepted_s is not None]


def finish(feeder: Feeder, *, after_sending: int) -> None:
    wait_until(lambda: len(feeder.ledger.all()) >= after_sending, what="the inputs")
    feeder.finish()
    wait_until(lambda: feeder.is_done, what="the end of the input")


def test_shell_loop_accepts_the_ids_that_it_prints_and_its_other_output_is_logged(start_feeder: StartFeeder, tmp_path: Path) -> None:
    feeder = start_feeder(count=100, command="""while read id; do echo '{"ok": true}'; [ $((id % 2)) = 1 ] && echo "$id"; done""")
    finish(feeder, after_sending=100)
    assert accepted_ids(feeder) == [fed.id for fed in feeder.ledger.all()[::2]]
    assert feeder.error is None
    assert (tmp_path / "input.log").read_text() == '{"ok": true}\n' * 100


def test_python_reports_at_once_without_flushing(start_feeder: StartFeeder) -> None:
    feeder = start_feeder(count=3, command=shlex.join([sys.executable, "-c", "import sys\nfor line in sys.stdin: print(line.strip())"]))
    wait_until(lambda: len(accepted_ids(feeder)) == 3, what="the reports")


def test_reports_that_come_only_at_the_exit_count_even_without_a_final_line_break(start_feeder: StartFeeder) -> None:
    feeder = start_feeder(count=200, command='ids=$(cat); printf %s "$ids"')
    finish(feeder, after_sending=200)
    assert len(accepted_ids(feeder)) == 200
    assert feeder.last_failure is None


def test_command_that_does_not_read_gets_few_ids_and_is_stopped_at_the_end(
    start_feeder: StartFeeder, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("jepsen_like.application.inputs.feeder.INPUT_DRAIN_TIMEOUT_S", 0.0)
    feeder = start_feeder(count=10_000, command="sleep 1000")
    finish(feeder, after_sending=MAX_UNREAD_IDS)
    assert len(feeder.ledger.all()) == MAX_UNREAD_IDS
    assert feeder.error is None
    assert "did not exit" in (feeder.last_failure or "")


def test_input_counts_as_sent_only_when_the_command_reads_its_id(start_feeder: StartFeeder, tmp_path: Path) -> None:
    feeder = start_feeder(count=2, command='read id; echo "$id"; until [ -e go ]; do sleep 0.05; done; cat')
    wait_until(lambda: accepted_ids(feeder), what="the first report")
    now_s = time.time()
    wait_until(lambda: feeder.ledger.all()[-1].sent_s > now_s, what="a later time of sending")
    (tmp_path / "go").touch()
    finish(feeder, after_sending=2)
    assert [fed.sent_s > now_s for fed in feeder.ledger.all()] == [False, True]


def test_failed_command_is_restarted_and_its_ids_stay_unknown(start_feeder: StartFeeder) -> None:
    feeder = start_feeder(count=MAX_UNREAD_IDS + 5, command="[ -e up ] && exec cat; touch up; printf 1000001; echo refused >&2; exit 7")
    finish(feeder, after_sending=MAX_UNREAD_IDS + 5)
    assert accepted_ids(feeder) == [fed.id for fed in feeder.ledger.all()[MAX_UNREAD_IDS:]]
    assert feeder.error is None
    assert feeder.last_failure == "the input command exited with code 7. Its last output was: refused"


def test_command_that_is_not_found_ends_the_input(start_feeder: StartFeeder) -> None:
    feeder = start_feeder(count=1, command="./no-such-program")
    wait_until(lambda: feeder.is_done, what="the end of the input")
    assert "exited with code 127" in (feeder.error or "")


def test_command_without_reports_is_explained(start_feeder: StartFeeder) -> None:
    feeder = start_feeder(count=1, command="while read id; do echo 17; done")
    wait_until(lambda: "it printed '17', which is not a report" in (feeder.last_failure or ""), what="the explanation")


def test_duplicates_begin_on_request_and_repeat_only_accepted_ids(start_feeder: StartFeeder, tmp_path: Path) -> None:
    command = 'while read id; do echo "$id" >>given; [ $((id % 100)) = 60 ] || echo "$id"; done'
    feeder = start_feeder(count=30, command=command, has_duplicates=True)
    wait_until(lambda: len(accepted_ids(feeder)) == 30, what="the first inputs")
    feeder.begin_bad_input()
    wait_until(lambda: len((tmp_path / "given").read_text().split()) == 31, what="the first duplicate")
    feeder.burst(60)
    wait_until(lambda: len(accepted_ids(feeder)) == 89, what="the further inputs")
    finish(feeder, after_sending=90)
    given = (tmp_path / "given").read_text().split()
    assert [fed.id[-2:] for fed in feeder.ledger.all() if given.count(fed.id) == 2] == ["30", "40", "80"]


def read_partition(cluster: RealCluster, topic: str, count: int) -> list[Message]:
    consumer = Consumer({"bootstrap.servers": cluster.bootstrap, "group.id": "reader"})
    try:
        consumer.assign([TopicPartition(topic, 0, 0)])
        return consumer.consume(count, timeout=60)
    finally:
        consumer.close()


@pytest.mark.cluster
def test_file_is_produced_with_headers_a_poison_record_and_a_duplicate(start_feeder: StartFeeder, tmp_path: Path) -> None:
    records = [InputRecord(f"order-{number}", "c7", f"value {number}") for number in range(3)]
    cluster = RealCluster(tmp_path / "cluster", node_count=1)
    try:
        cluster.up()
        cluster.create_topic("orders")
        feeder = start_feeder(
            count=1,
            bootstrap=cluster.bootstrap,
            topic="orders",
            records=records,
            header_templates=[Header("id", "{id}")],
            poison="poison value",
            has_duplicates=True,
        )
        wait_until(lambda: accepted_ids(feeder), what="the first acknowledgement")
        feeder.begin_bad_input()
        feeder.feed_the_rest()
        finish(feeder, after_sending=0)
        messages = read_partition(cluster, "orders", 5)
    finally:
        cluster.close()
    assert accepted_ids(feeder) == ["order-0", "order-1", "order-2"]
    assert sorted(message.value() for message in messages) == [b"poison value", b"value 0", b"value 0", b"value 1", b"value 2"]
    assert (messages[0].key(), messages[0].headers()) == (b"c7", [("id", b"order-0")])


@pytest.mark.cluster
@pytest.mark.long
def test_input_continues_after_an_unclean_election_has_removed_its_last_records(start_feeder: StartFeeder) -> None:
    with Cluster(nodes=3) as cluster:
        cluster.create_topic("orders", partitions=1)
        feeder = start_feeder(count=1, bootstrap=cluster.bootstrap, topic="orders")
        wait_until(lambda: accepted_ids(feeder), what="the first acknowledgement")
        with cluster.inject("unclean-election leader:orders:0 600000 ms"):
            feeder.burst(3)
            wait_until(lambda: len(accepted_ids(feeder)) == 4, what="the records that the election removes")
        feeder.set_pace(20, limit=None)
        wait_until(lambda: feeder.error or len(accepted_ids(feeder)) > 4, what="an input after the election")
        assert feeder.error is None
        feeder.close()
