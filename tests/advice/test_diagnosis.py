"""Tests the message for a job that did not finish."""

from __future__ import annotations

import sys
from pathlib import Path

import pytest

from jepsen_like.application.observations import Broker, Connection, Request
from raftkafka.base.errors import ErrorCode
from raftkafka.cluster.waiting import wait_until
from raftkafka.protocol.api_keys import ApiKey
from tests.advice.diagnosis import describe_unfinished
from tests.advice.programs import LOG_FILE, running

HANGING_DRIVER = """
import logging, threading
from tests.advice.drivers.jobs import read_jobs, run_jobs

def wait_for_nothing(job):
    logging.info("joined the group")
    threading.Event().wait()

run_jobs(read_jobs(), {"consume": wait_for_nothing})
"""


@pytest.mark.slow
def test_message_has_the_log_and_the_stacks_of_a_python_driver(tmp_path: Path) -> None:
    job = {"name": "stuck-1", "action": "consume", "settings": {}, "bootstrap": ""}
    with running([sys.executable, "-c", HANGING_DRIVER], [job], tmp_path):
        wait_until(lambda: "joined the group" in (tmp_path / LOG_FILE).read_text(), what="the job has started")

    log, stacks = describe_unfinished("stuck-1", [], tmp_path).split("The driver's stacks")
    assert "stuck-1 root: joined the group" in log
    assert "in wait_for_nothing" in stacks.split("Thread stuck-1:")[1]


def test_frequent_requests_do_not_displace_the_others(tmp_path: Path) -> None:
    def request(api_key: ApiKey, *, at_s: float, responded_s: float | None, error: int = 0) -> Request:
        return Request(
            client="stuck-1", connection=Connection(Broker(1), 1), api_key=api_key, at_s=at_s, responded_s=responded_s, error=error
        )

    commit = request(ApiKey.OFFSET_COMMIT, at_s=100, responded_s=100.25, error=ErrorCode.REBALANCE_IN_PROGRESS)
    fetches = [request(ApiKey.FETCH, at_s=at_s, responded_s=None) for at_s in range(101, 400)]

    message = describe_unfinished("stuck-1", [commit, *fetches], tmp_path)
    assert "0.000 s  OFFSET_COMMIT: REBALANCE_IN_PROGRESS after 0.250 s" in message
    assert "299.000 s  FETCH: no response" in message
    assert message.count("FETCH") < 10
