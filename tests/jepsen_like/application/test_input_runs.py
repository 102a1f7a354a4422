"""`raftkafka chaos --run` with an input command, on real processes."""

from __future__ import annotations

import shlex
import sys
from pathlib import Path

import pytest

from tests.jepsen_like.application.test_runs import ONE_NODE, report_of, running
from tests.jepsen_like.chaos.test_runs import TIMEOUT_S

RELAY = """
import os, signal, sys, time
from confluent_kafka import Producer
signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))
producer = Producer({"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"], "enable.idempotence": True})
with open(sys.argv[1]) as queue:
    while True:
        for line in queue.readlines():
            producer.produce("events", line)
        producer.flush()
        time.sleep(0.05)
"""


@pytest.mark.cluster
@pytest.mark.long
def test_service_that_accepts_no_input_after_the_faults_does_not_pass(tmp_path: Path) -> None:
    queue = tmp_path / "queue"
    queue.touch()
    broken = tmp_path / "broken"
    # The service survives the fault, accepts a few more inputs, and then rejects all others.
    send = f"""
        late=0
        while read id; do
            [ -e {shlex.quote(str(broken))} ] && late=$((late + 1))
            [ $late -lt 20 ] && echo $id >>{shlex.quote(str(queue))} && echo $id
        done
    """
    plan = tmp_path / "faults.plan"
    plan.write_text("0 ms +1000 delay-responses all 100 ms\n")
    options = ["--run", shlex.join([sys.executable, "-c", RELAY, str(queue)]), "--input-command", send, "--output-topic", "events"]
    options += [*ONE_NODE, "--plan", str(plan), "--time", "10", "--catch-up", "2"]
    with running(tmp_path, *options, until="delay-responses: over") as run:
        broken.touch()
        output, _ = run.communicate(timeout=TIMEOUT_S)
    assert report_of(tmp_path)["result"] == "unknown", output
    assert "No input was accepted after the last fault" in output
