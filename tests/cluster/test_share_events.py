"""The share group tests count a record as accepted only if a member has accepted it, even if the client leaves out a result."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.cluster.share_events import accepted_values, confirmation_times, events_of

GOT, RELEASED, CONFIRMED, FAILED = "got 0 50 1 7", "released 0 50", "accepted 0 50", "failed 0 50 DisconnectException"


@pytest.mark.parametrize(
    ("lines", "is_accepted", "is_confirmed"),
    [
        pytest.param([GOT, CONFIRMED], True, True, id="accepted"),
        pytest.param([GOT, FAILED], True, False, id="outcome-unknown"),
        pytest.param([GOT], False, False, id="no-result"),
        pytest.param([GOT, RELEASED, CONFIRMED], False, False, id="released"),
        pytest.param([GOT, RELEASED, FAILED], False, False, id="release-failed"),
        pytest.param([GOT, RELEASED, CONFIRMED, GOT, CONFIRMED], True, True, id="accepted-after-a-release"),
        pytest.param([GOT, RELEASED, GOT, CONFIRMED], True, False, id="release-for-a-killed-leader-has-no-result"),
    ],
)
def test_outcome_of_a_record(tmp_path: Path, lines: list[str], is_accepted: bool, is_confirmed: bool) -> None:
    path = tmp_path / "member.log"
    path.write_text("".join(f"1000 {line}\n" for line in lines))
    events = events_of([path])
    assert accepted_values(events) == ({7} if is_accepted else set())
    assert bool(confirmation_times(events)) is is_confirmed
