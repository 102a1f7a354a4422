"""Counts the Python calls that three real nodes make for a lone record with three replicas and acks=all, including those in `server/`.

    python -m tests.server.call_count [--functions]

Each node counts its calls from one append to the next, and reports the cheapest such interval. That leaves out the timers, which depend on
how busy the host is.
"""

from __future__ import annotations

import json
import subprocess
import sys
import tempfile
from collections import Counter
from contextlib import ExitStack
from pathlib import Path
from types import CodeType, FrameType

from confluent_kafka import Producer

import raftkafka
from raftkafka.base.ids import ZERO_ID, id_to_text
from raftkafka.broker.bootstrap.formatting import format_directories
from raftkafka.broker.config.loader import config_from_properties
from raftkafka.server.main import run_broker
from raftkafka.storage.segment import LogSegment
from tests.ports import unused_ports

RECORDS = 200
PRODUCT = f"{Path(raftkafka.__file__).parent}/"
GENERATED = "constructors that attrs and NamedTuple generate, and the standard library"


def run_node(properties: dict[str, str]) -> None:
    """Runs a node. After `RECORDS` appends it prints the calls of the cheapest one, by function, as one line of JSON."""
    intervals: list[Counter[CodeType]] = []

    def count(frame: FrameType, event: str, _: object) -> None:
        if event != "call":
            return
        if frame.f_code is LogSegment.append.__code__:
            intervals.append(Counter())
            if len(intervals) == RECORDS:
                cheapest = min(intervals[:-1], key=Counter.total)
                print(json.dumps([name_of(code) for code in cheapest.elements()]), flush=True)
        if intervals:
            intervals[-1][frame.f_code] += 1

    config = config_from_properties(properties)
    format_directories(config, id_to_text(ZERO_ID))
    sys.setprofile(count)
    run_broker(config)


def name_of(code: CodeType) -> str:
    return f"{code.co_filename.removeprefix(PRODUCT)} {code.co_qualname}" if code.co_filename.startswith(PRODUCT) else GENERATED


def count_calls(directory: Path, stack: ExitStack) -> Counter[str]:
    """Returns the calls of all three nodes for one record, by function."""
    ports = unused_ports(6)
    nodes = []
    for index in range(3):
        properties = {
            "node.id": str(index + 1),
            "process.roles": "broker,controller",
            "listeners": f"PLAINTEXT://127.0.0.1:{ports[index]},CONTROLLER://127.0.0.1:{ports[index + 3]}",
            "controller.listener.names": "CONTROLLER",
            "controller.quorum.voters": ",".join(f"{number}@127.0.0.1:{port}" for number, port in enumerate(ports[3:], 1)),
            "log.dirs": str(directory / str(index)),
            "default.replication.factor": "3",
            "min.insync.replicas": "3",
            "num.partitions": "1",
        }
        command = [sys.executable, "-m", __spec__.name, "--node", json.dumps(properties)]
        nodes.append(stack.enter_context(subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True)))
        stack.callback(nodes[-1].kill)
    producer = Producer({"bootstrap.servers": f"127.0.0.1:{ports[0]}", "enable.idempotence": True, "linger.ms": 0, "log_level": 0})
    errors = []
    for _ in range(RECORDS):
        producer.produce("lone", bytes(100), on_delivery=lambda error, _: errors.append(error))
        producer.flush()
        assert errors.pop() is None
    return Counter(name for node in nodes for name in json.loads(next(line for line in node.stdout if line.startswith("["))))


def main() -> None:
    with tempfile.TemporaryDirectory() as directory, ExitStack() as stack:
        calls = count_calls(Path(directory), stack)
    generated = calls.pop(GENERATED)
    if "--functions" in sys.argv:
        print("\n".join(f"{count:3} {name}" for name, count in sorted(calls.items())))
    in_server = sum(count for name, count in calls.items() if name.startswith("server/"))
    print(f"{calls.total()} calls of raftkafka's functions, {in_server} of them in server/; {generated} more of {GENERATED}")


if __name__ == "__main__":
    run_node(json.loads(sys.argv[2])) if sys.argv[1:2] == ["--node"] else main()
