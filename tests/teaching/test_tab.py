"""Tests the messages that the site's worker sends to the page, without a browser."""

from __future__ import annotations

import json
from typing import Any

import attrs
import pytest

from raftkafka.simulation.profiles import DEFAULT, load_profile
from raftkafka.simulation.run import run_seed
from raftkafka.teaching.site.tab import run


def messages_of(script: str, *, random_faults: bool = False) -> list[Any]:
    sent: list[str] = []
    run(script, random_faults, sent.append)
    return [json.loads(each) for each in sent]


@pytest.mark.slow
def test_trace_is_streamed_in_pieces_with_late_arrivals() -> None:
    begun, *pieces, end = messages_of("seed 3\nprofile lesson\nset duration_ms 800\n200 ms +300 kill n2\n")
    assert (begun["kind"], end["kind"], end["verdict"]) == ("begin", "end", "good")
    assert begun["plan"] == ["200 ms +300 kill n2"]
    messages = [row for piece in pieces for row in piece["messages"]]
    for piece in pieces:
        for place, at in piece["arrivals"]:
            messages[place][1] = at
    assert {fact[1] for piece in pieces for fact in piece["facts"]} >= {"session", "record"}
    assert sum(arrived < 0 for _, arrived, *_ in messages) < len(messages) / 10


@pytest.mark.slow
def test_random_faults_reproduce_the_run_of_the_seed() -> None:
    begun, *_, end = messages_of("seed 5\nset duration_ms 3000\n", random_faults=True)
    result = run_seed(5, profile=attrs.evolve(load_profile(DEFAULT), duration_ms=3_000))
    assert end["digest"] == result.digest
    assert begun["plan"] == [str(fault) for fault in result.plan.faults] != []


@pytest.mark.slow
def test_configs_are_those_of_the_run() -> None:
    script = (
        "profile lesson\nbreak truncate-by-epoch\nset duration_ms 10\nset workload.acks_one_share 1.0\nset workload.replication_factor 2\n"
    )
    configs = messages_of(script)[0]["configs"]
    assert (configs["acks"], configs["replication.factor"], configs["broker.session.timeout.ms"]) == ("1", "2", "1200")
    assert configs["raftkafka.broken.rules"] == "truncate-by-epoch"


WRONG = (
    *("what\n", "profile nothing\n", "break no-rule\n", "set workload.x 1\n", "set seed\n", "seed x\n"),
    *("10 ms +0 kil n1\n", "10 ms +0 kill\n", "10 ms +0 cut n1\n", "10 ms +0 kill all\n", "10 ms +0 kill n1 n2\n"),
    *("10 ms +0 xyzzy n1\n", "10 ms +0 halves all\n", "10 ms +0 kill x\n", "10 ms +0 cut all n1\n", "10 ms +0 slow-disk 2\n"),
    *("10 ms +0 set all acks=2\n", "10 ms +0 set all acks\n", "10 ms +0 set all retention=1\n"),
)


def error_of(script: str) -> str:
    (refused,) = messages_of(script)
    assert refused["kind"] == "refused"
    return str(refused["text"])


@pytest.mark.parametrize("script", WRONG)
def test_invalid_script_is_rejected_with_a_message(script: str) -> None:
    assert error_of(script)
