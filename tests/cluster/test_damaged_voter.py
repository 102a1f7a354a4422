"""A real node recovers from damage to its metadata log by itself, and then counts as a voter again."""

from __future__ import annotations

import os

import pytest

from raftkafka.cluster.waiting import wait_until
from raftkafka.testing import Cluster

pytestmark = [pytest.mark.cluster, pytest.mark.long]


def test_voter_rejoins_after_losing_its_vote_and_then_the_end_of_its_log() -> None:
    with Cluster() as cluster:
        cluster.create_topic("before", partitions=1, replication_factor=3)
        directory = cluster.log_path(1).parent / "data" / "__cluster_metadata-0"

        cluster.kill(1)
        (directory / "vote").unlink()
        cluster.start(1)
        wait_until(lambda: cluster.log_of(1).count("rejoined-quorum") == 1, what="node 1 rejoins without its vote")

        cluster.kill(1)
        segment = min(directory.glob("log-*"))
        os.truncate(segment, segment.stat().st_size // 2)
        cluster.start(1)
        wait_until(lambda: cluster.log_of(1).count("rejoined-quorum") == 2, what="node 1 rejoins without its log")
        assert segment.exists()

        cluster.kill(2)
        cluster.create_topic("after", partitions=1, replication_factor=2)
