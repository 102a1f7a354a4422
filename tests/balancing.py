"""Automatic leader balancing is off in tests, because a leader that moves under a client makes a test's result depend on timing.

`conftest.py` sets `VARIABLE` for the nodes that inherit the environment, such as those of `raftkafka cluster up`. Test clusters and chaos
runs ignore `KAFKA_...` variables, so tests pass them `NO_BALANCING`. A test of the balancer uses the fixture `balancing_cluster`.
"""

KEY = "auto.leader.rebalance.enable"
VARIABLE = "KAFKA_AUTO_LEADER_REBALANCE_ENABLE"
NO_BALANCING = {KEY: "false"}
