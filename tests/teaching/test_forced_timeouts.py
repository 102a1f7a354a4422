"""Tests that the site says what became of a forced election timeout. With this seed, n1 is the Raft leader."""

from __future__ import annotations

import pytest

from tests.teaching.test_tab import messages_of
from tests.trace.viewer_scripts import HANGUL

pytestmark = pytest.mark.slow

HEAD = "seed 0\nprofile course\nset duration_ms 900\n"


@pytest.mark.parametrize(
    ("others", "node", "expected"),
    [
        ("", "n2", "no election: n1, n3 rejected the pre-vote of n2. A voter does that while it leads or has recently heard"),
        ("", "n1", "no election: n1 is the leader"),
        ("190 ms +700 kill n1", "n2", "n2 timed out, and won the election of term 2"),
        ("190 ms +700 pause n1", "n2", "no election: n3 rejected the pre-vote of n2"),
        ("190 ms +700 isolate n2", "n2", "no election: no majority of the voters granted the pre-vote of n2"),
        ("190 ms +300 pause n2", "n2", "no election: n2 was down or paused"),
        ("202 ms +300 kill n2", "n2", "its attempt had no result"),
        ("190 ms +700 kill n1\n199 ms +0 election-timeout n2", "n3", "n2 was holding a pre-vote too, so n3 let it go first"),
        ("190 ms +700 kill n1\n213 ms +600 isolate n2", "n2", "started an election in term 2, but did not get a majority"),
        (
            "20 ms +100 kill n2\n100 ms +700 cut n1 n2\n180 ms +700 kill n1",
            "n2",
            "the pre-vote of n2 was rejected (n3: this node's log is newer",
        ),
    ],
)
def test_outcome_is_explained(others: str, node: str, expected: str) -> None:
    end = messages_of(f"{HEAD}{others}\n200 ms +0 election-timeout {node}\n")[-1]
    assert expected in end["timeouts"][-1]["text"]
    assert HANGUL.search(end["translations"]["ko"]["timeouts"][-1]["text"])
