"""`--fail-fast` and the trials of a plan on real processes. The test of the service tutorial runs `--shrink`."""

from __future__ import annotations

import shlex
import sys
from pathlib import Path

import pytest

from tests.jepsen_like.application.test_runs import report_of, running
from tests.jepsen_like.chaos.test_runs import chaos

pytestmark = [pytest.mark.slow, pytest.mark.cluster]

LATE_SERVICE = """
import os, signal, socket, struct, threading, time
from confluent_kafka import Consumer, Producer

stop = threading.Event()
signal.signal(signal.SIGTERM, lambda *_: stop.set())
servers = os.environ["KAFKA_BOOTSTRAP_SERVERS"]
producer = Producer({"bootstrap.servers": servers, "enable.idempotence": True})
consumer = Consumer({"bootstrap.servers": servers, "group.id": "g", "auto.offset.reset": "earliest", "auto.commit.interval.ms": 200})
consumer.subscribe(["orders"])
host, port = servers.split(",")[0].split(":")
with socket.create_connection((host, int(port))) as connection:
    connection.sendall(struct.pack(">ihhih", 10, 8, 1, 1, 0))  # an OffsetCommit request of version 1
    connection.recv(4)

def release():
    while not os.path.exists(RELEASE):
        time.sleep(0.1)
    producer.produce("invoices", kept.value())

kept = None
while not stop.is_set():
    for order in consumer.consume(100, timeout=0.1):
        if order.error() is None and kept is None and os.path.exists(KEEP):
            kept = order
            threading.Thread(target=release, daemon=True).start()
        elif order.error() is None:
            producer.produce("invoices", order.value())
    producer.flush()
consumer.close()
"""
TOPICS = ("--input-topic", "orders", "--output-topic", "invoices", "--nodes", "1")


def test_plan_continues_after_an_output_that_was_only_late(tmp_path: Path) -> None:
    keep = tmp_path / "keep"
    release = tmp_path / "release"
    (tmp_path / "service.py").write_text(f"KEEP = {str(keep)!r}\nRELEASE = {str(release)!r}\n{LATE_SERVICE}")
    (tmp_path / "plan").write_text("0 ms +1000 delay-responses all 300 ms\n15000 ms +1000 delay-responses all 300 ms\n")
    service = shlex.join([sys.executable, str(tmp_path / "service.py")])
    arguments = ("--run", service, *TOPICS, "--plan", str(tmp_path / "plan"), "--fail-fast", "--catch-up", "300")
    with running(tmp_path, *arguments, until="delay-responses: over") as run:
        keep.touch()
        assert any("SUSPECTED input-lost: 1 input record" in line for line in run.stdout)
        assert any("no further fault" in line for line in run.stdout)
        release.touch()
        rest = run.stdout.read()
        assert run.wait() == 0, rest
    assert rest.index("the faults continue") < rest.index("delay-responses: add")
    assert "closed by a broker: version 1 of OffsetCommit is not supported" in rest


def test_trial_that_never_lands_does_not_pass(tmp_path: Path) -> None:
    (tmp_path / "plan").write_text("trial\n0 ms +500 delay-responses all 300 ms\ntrial\n0 ms +100 delay-responses all api=DescribeAcls\n")
    service = shlex.join([sys.executable, str(Path(__file__).with_name("copy_service.py"))])
    done = chaos(tmp_path, "--run", service, *TOPICS, "--plan", str(tmp_path / "plan"))
    assert done.returncode == 3, done.stdout + done.stderr
    assert "DescribeAcls', because the fault missed 3 times" in report_of(tmp_path)["reason"]


@pytest.mark.sweep
def test_plan_gives_the_node_of_each_fault_its_roles(tmp_path: Path) -> None:
    wanted = [["group-coordinator:billing", "leader:orders:0", "leader:orders:1", "controller"], ["leader:orders:0"]]
    (tmp_path / "plan").write_text("".join(f"trial\nroles n2 {' '.join(roles)}\n0 ms +500 pause n2\n" for roles in wanted))
    service = shlex.join([sys.executable, str(Path(__file__).with_name("copy_service.py"))])
    done = chaos(tmp_path, "--run", service, "--input-topic", "orders", "--output-topic", "invoices", "--plan", str(tmp_path / "plan"))
    assert done.returncode == 0, done.stdout + done.stderr
    pauses = [fault for fault in report_of(tmp_path)["faults"] if fault["kind"] == "pause"]
    assert [*pauses[0]["roles"].values(), *pauses[-1]["roles"].values()] == wanted
