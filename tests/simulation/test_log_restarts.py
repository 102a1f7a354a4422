"""The simulator excuses a duplicate only if a follower restarted its log between the two copies."""

import pytest

from jepsen_like.checker.values import Anomaly
from raftkafka.base.observed import observed
from raftkafka.simulation.log_restarts import LogRestarts


@pytest.mark.parametrize(
    ("kind", "key", "offsets", "is_explained"),
    [
        ("duplicate", "orders-0", (19, 25), True),
        ("duplicate", "orders-1", (19, 25), False),
        ("duplicate", "orders-0", (19, 24), False),
        ("duplicate", "orders-0", (25, 28), False),
        ("duplicate", "orders-0", (19, 25, 28), False),
        ("lost-write", "orders-0", (), False),
    ],
)
def test_restart_explains_only_a_copy_on_each_side_of_it(kind, key, offsets, is_explained):
    restarts = LogRestarts()
    restarts.observed("n3", observed("log-restarted", partition="orders-0", log_end_offset=19, log_start_offset=25))
    assert restarts.explain(Anomaly(kind=kind, key=key, text="", operations=(), offsets=offsets)) is is_explained
