"""Runs with a real service whose output comes late, goes to several places, and can be read only while it runs."""

from __future__ import annotations

import json
import shlex
import sys
from pathlib import Path

import pytest

from tests.jepsen_like.application.test_runs import ONE_NODE, report_of
from tests.jepsen_like.chaos.test_runs import chaos

pytestmark = [pytest.mark.cluster, pytest.mark.long]

SERVICE = """
import http.server, json, os, signal, sys, threading, time
from confluent_kafka import Consumer, Producer

published = []

class Orders(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.end_headers()
        self.wfile.write("".join(f"{order}\\n" for due_s, order in published if due_s < time.time()).encode())

server = http.server.HTTPServer(("127.0.0.1", int(os.environ["RAFTKAFKA_PORT"])), Orders)
threading.Thread(target=server.serve_forever, daemon=True).start()
stopping = threading.Event()
signal.signal(signal.SIGTERM, lambda *_: stopping.set())
servers = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
consumer = Consumer({**servers, "group.id": "g", "auto.offset.reset": "earliest", "auto.commit.interval.ms": 500})
consumer.subscribe(["orders"])
producer = Producer({**servers, "enable.idempotence": True})
while not stopping.is_set():
    for record in consumer.consume(100, 0.1):
        order = json.loads(record.value())["id"]
        if "REJECT_TO" in os.environ:
            producer.produce(os.environ["REJECT_TO"], record.value())
        elif int(order) % 5:
            published.append((time.time() + float(sys.argv[1]), order))
        else:
            producer.produce("declined", f"checked {order}")
            producer.produce("declined", f"declined {order}")
    producer.flush()
consumer.close()
"""
READ = """
import http.client, os
connection = http.client.HTTPConnection("127.0.0.1", int(os.environ["RAFTKAFKA_PORT"]))
connection.request("GET", "/")
print(connection.getresponse().read().decode())
"""


def run_service(directory: Path, *arguments: str, delay_s: float = 0):
    (directory / "service.py").write_text(SERVICE)
    (directory / "plan").write_text("0 ms +4000 inject-error all api=Fetch error=NOT_LEADER_OR_FOLLOWER times=1\n")
    service = shlex.join([sys.executable, str(directory / "service.py"), str(delay_s)])
    read = shlex.join([sys.executable, "-c", READ])
    common = ("--input-topic", "orders", "--output-command", read, "--plan", str(directory / "plan"))
    return chaos(directory, *ONE_NODE, "--run", service, *common, *arguments)


def test_late_output_behind_an_api_and_a_branch_with_two_records_pass(tmp_path: Path) -> None:
    copy = tmp_path / "accepted"
    verify = f'cp "$RAFTKAFKA_ACCEPTED" {shlex.quote(str(copy))}'
    done = run_service(tmp_path, "--output-topic", "declined", "--guarantee", "exactly-once", "--verify", verify, delay_s=10)
    assert done.returncode == 0, done.stdout + done.stderr
    report = report_of(tmp_path)
    assert report["run"]["expected"] == "each id appears 2 times in declined, or once in the output command"
    assert report["measured"]["output_delay_s"] >= 10
    accepted = [json.loads(line) for line in copy.read_text().splitlines()]
    assert f"{len(accepted):,} input records: 0 missing and 0 repeated" in " ".join(report["tested"])
    assert json.loads(accepted[0]["value"]) == {"id": accepted[0]["id"], "key": accepted[0]["key"]}


@pytest.mark.parametrize(
    ("arguments", "text"),
    [
        (("--output-topic", "orders.DLT", "--env", "REJECT_TO=orders.DLT"), "every input went to orders.DLT"),
        (("--output-topic", "decline", "--guarantee", "at-most-once"), "writes to declined, but not to the output decline"),
    ],
)
def test_output_that_would_stay_unchecked_is_a_setup_problem(tmp_path: Path, arguments: tuple[str, ...], text: str) -> None:
    done = run_service(tmp_path, "--output-match", "any", *arguments)
    assert done.returncode == 3, done.stdout + done.stderr
    assert text in report_of(tmp_path)["reason"]


def test_output_topic_that_was_not_named_is_a_setup_problem(tmp_path: Path) -> None:
    done = run_service(tmp_path, "--catch-up", "8")
    assert done.returncode == 3, done.stdout + done.stderr
    report = report_of(tmp_path)
    assert (report["findings"], report["faults"], report["setup_problem"]["symptom"]) == ([], [], "missing-output")
    assert "add --output-topic declined" in report["setup_problem"]["advice"]
