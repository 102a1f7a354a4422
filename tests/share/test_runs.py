"""`Runs` behaves like a dictionary from single offsets to values."""

from __future__ import annotations

import itertools

from hypothesis import given
from hypothesis import strategies as st

from raftkafka.share.runs import Runs

STEPS = st.lists(
    st.one_of(
        st.tuples(st.just("put"), st.integers(0, 12), st.integers(0, 8), st.sampled_from("abc")),
        st.tuples(st.just("before"), st.integers(0, 25)),
        st.tuples(st.just("from"), st.integers(0, 25)),
    ),
    max_size=25,
)


@given(STEPS)
def test_runs_match_a_dictionary(steps: list[tuple[str, int, int, str]]) -> None:
    runs: Runs[str] = Runs(5)
    single: dict[int, str] = {}
    start = end = 5
    for step in steps:
        if step[0] == "put":
            first = min(max(step[1], start), end)
            runs.put(first, first + step[2], step[3])
            single.update(dict.fromkeys(range(first, first + step[2]), step[3]))
            end = max(end, first + step[2])
        elif step[0] == "before" and step[1] > start:
            runs.drop_before(step[1])
            start, end = step[1], max(end, step[1])
            single = {offset: value for offset, value in single.items() if offset >= start}
        elif step[0] == "from" and step[1] < end:
            runs.drop_from(step[1])
            end = step[1]
            start = min(start, end)
            single = {offset: value for offset, value in single.items() if offset < end}
        assert (runs.start_offset, runs.end_offset) == (start, end)
        assert {offset: run.value for run in runs for offset in range(run.first_offset, run.end_offset)} == single
        values = [run.value for run in runs]
        assert all(left != right for left, right in itertools.pairwise(values))
        middle = runs.between(start + 1, end - 1)
        assert {offset for run in middle for offset in range(run.first_offset, run.end_offset)} == set(range(start + 1, end - 1))
