"""The final reader waits only for offsets that it can read, and names those that it did not reach."""

from __future__ import annotations

import contextlib
import time
from collections.abc import Mapping
from pathlib import Path
from typing import Any
from unittest import mock

import pytest

from jepsen_like.chaos.clients import workload
from jepsen_like.chaos.clients.keys import TOPIC, key_of
from jepsen_like.chaos.clients.share_worker import ShareSession, reset_share_group_to_earliest
from jepsen_like.chaos.clients.worker import WorkloadSettings
from jepsen_like.chaos.recording import OperationLog, Recording
from jepsen_like.history import OpType
from raftkafka.cluster.waiting import wait_until
from raftkafka.testing import Cluster
from tests.jepsen_like.chaos.test_transactions import context_of, open_session, wait_until_closed

pytestmark = pytest.mark.cluster

KEY = key_of(0)


class DirectLog:
    """An `OperationLog` for clients that run in the same process as the recording."""

    def __init__(self, recording: Recording) -> None:
        self._recording = recording

    def invoke(self, process: int, f: str, value: Any) -> None:
        self.complete(OpType.INVOKE, process, f, value)

    def complete(self, kind: OpType, process: int, f: str, value: Any, error: str | None = None) -> None:
        self._recording.add(time.monotonic_ns(), kind, process, f, value, error)


def read_back(cluster: Cluster, ends: Mapping[str, int]) -> str | None:
    try:
        return workload.final_reads(context_of(cluster, mock.Mock(OperationLog), first=3, ends=ends), [KEY])
    finally:
        wait_until_closed()


def test_final_reader_does_not_wait_for_an_aborted_record_that_the_share_group_has_read(tmp_path: Path) -> None:
    with Cluster(nodes=1) as cluster, contextlib.closing(Recording(tmp_path / "history.jsonl", {})) as recording:
        log, client = DirectLog(recording), cluster.confluent_config()
        cluster.create_topic(TOPIC, partitions=1)
        reset_share_group_to_earliest(client, TOPIC)
        with open_session(cluster, log) as session:
            session.write([(KEY, 1)], aborts=False)
            session.write([(KEY, 2)], aborts=True)
        steady = WorkloadSettings(steady_records_per_s=1)  # A steady load has librdkafka's default timeouts.
        with contextlib.closing(ShareSession(context_of(cluster, log, first=2, settings=steady))) as member:

            def has_read_both() -> bool:
                member.take()
                return recording.progress.read >= 2

            wait_until(has_read_both, what="the committed and the aborted record")
        assert read_back(cluster, recording.end_offsets()) is None
        assert recording.end_offsets() == {KEY: 1}


def test_final_reader_names_the_offsets_that_it_did_not_reach(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(workload, "FINAL_READ_S", 1.0)
    with Cluster(nodes=1) as cluster:
        cluster.create_topic(TOPIC, partitions=1)
        problem = read_back(cluster, {KEY: 8, key_of(1): 0})
    assert problem is not None
    assert problem.startswith("The final reader (process 3, read_committed) did not finish within 1 s")
    assert problem.endswith("Known offsets that it did not reach: records-0 offset 7 (position 0).")
