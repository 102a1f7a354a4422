"""A group that has joined must read every committed value itself."""

from __future__ import annotations

from jepsen_like.chaos.clients.steady import record_counts
from jepsen_like.chaos.clients.workload import FINAL_GROUP
from tests.jepsen_like.checker.build import Script


def written(**members: list[int]) -> Script:
    """Returns a history in which 7 and 8 were written and read by a consumer outside the groups, and the members have joined."""
    script = Script(subscribe=True).send(0, (0, 7), (1, 8)).poll(1, (0, 7), (1, 8))
    for group, processes in members.items():
        for process in processes:
            script.op(process, "join", {"group": group, "keys": ["x"]}, {"group": group, "keys": ["x"]})
    return script


def test_the_members_of_a_group_may_share_the_values_and_read_one_twice() -> None:
    assert written(a=[2, 3]).poll(2, (0, 7)).poll(3, (0, 7), (1, 8)).kinds() == set()


def test_a_value_that_only_another_group_has_read_is_not_consumed() -> None:
    assert written(a=[2], b=[3]).poll(2, (0, 7), (1, 8)).poll(3, (1, 8)).kinds() == {"not-consumed"}


def test_the_report_counts_lost_duplicated_missed_and_redelivered_records() -> None:
    script = written(a=[2, 3], **{FINAL_GROUP: [4]}).poll(2, (0, 7)).poll(3, (0, 7)).poll(4, (0, 7), (2, 7))
    assert record_counts(script.history()) == [
        "Records: 2 committed (0 in 0 transactions), 1 lost, 1 duplicated.",
        "Group a: 1 records read, 1 missed, 1 redelivered.",
    ]
