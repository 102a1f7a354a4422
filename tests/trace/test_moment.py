"""The viewer opens at the moment when a violation happened, not when it was detected."""

from __future__ import annotations

from typing import Any

from raftkafka.trace.moment import SHORTEST_US, key_moment

TEXTS = ["fault", "leader", "VIOLATION", "begins: kill n1", "LEADS in epoch 1 from offset 5", "found", "log", "log truncated from 9 → 5"]


def make_trace(*events: tuple[int, int, int], faults: tuple[int, ...] = (), states: Any = ()) -> dict[str, Any]:
    """Builds a trace from events as (time, category, text) and replicas of `records-0` as (host, [(time, role, log end offset)])."""
    return {
        "end_us": 9_000_000,
        "texts": TEXTS,
        "events": [[at, 0, what, 0, text] for at, what, text in events],
        "faults": [[at, at + 1, ["n1"], "kill", "kill"] for at in faults],
        "replicas": [
            {"subject": "records-0", "who": who, "states": [[at, role, 0, 0, end, 0, [], [], []] for at, role, end in rows]}
            for who, rows in states
        ],
    }


def at(make_trace: dict[str, Any], invariant: str = "", text: str = "") -> int | None:
    moment = key_moment(make_trace, invariant, text)
    return moment["at"] if moment is not None else None


def test_most_violations_open_at_the_time_of_detection() -> None:
    assert at(make_trace((1_000_000, 0, 3), (2_000_000, 2, 5)), "Q1 election-safety", "epoch 2 is led by two") == 2_000_000


def test_duplicate_opens_at_the_second_append() -> None:
    states = [("n1", [(100, "leader", 3), (700, "leader", 10)]), ("n2", [(100, "follower", 3), (650, "follower", 10)])]
    found = make_trace((8_000_000, 2, 5), states=states)
    assert at(found, "checker duplicate", "value 13 of records-0 is in the log 2 times: at offsets 0 and 9") == 700


def test_violation_detected_at_commit_opens_at_the_append() -> None:
    trace = make_trace((900, 2, 5), states=[("n1", [(100, "leader", 9), (700, "leader", 11)])])
    assert at(trace, "T1 sequences-follow", "records-0: producer 0 has sequence 0 at offset 9, not 9") == 700
    assert at(trace, "T6 committed-as-a-whole", "transaction 1 of c5 (records-0=9..10) was committed, but [9] cannot be read") == 700


def test_lost_record_opens_at_the_truncation() -> None:
    states = [("n1", [(100, "leader", 3), (900, "follower", 1)]), ("n2", [(100, "follower", 3)])]
    found = make_trace((8_000_000, 2, 5), states=states)
    assert at(found, "checker lost-write", "value 7 of records-0 was acknowledged at offset 2, but never read") == 900


def test_passing_run_opens_at_the_first_leader_change_after_a_fault() -> None:
    assert at(make_trace((500, 1, 4), (2_000, 0, 3), (3_000, 1, 4), faults=(2_000,))) == 3_000
    assert at(make_trace((2_000, 0, 3), faults=(2_000,))) == 2_000


def test_initial_view_includes_the_preceding_events() -> None:
    moment = key_moment(
        make_trace((100_000, 0, 3), (200_000, 6, 7), (300_000, 1, 4), (400_000, 6, 7), (500_000, 2, 5)), "Q1", "two leaders"
    )
    assert moment is not None
    assert moment["from"] <= 100_000
    assert moment["to"] > 500_000
    close = key_moment(make_trace((500_000, 2, 5)), "Q1", "two leaders")
    assert close is not None
    assert close["at"] - close["from"] >= SHORTEST_US
