"""The main program of a client process. `process` describes the messages that it exchanges with the run."""

from __future__ import annotations

import itertools
import json
import os
import sys
import threading
import time
import traceback
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Any

from jepsen_like.chaos.clients.group_members import ClassicMember, ConsumerMember
from jepsen_like.chaos.clients.pipelined_producer import PipelinedProducer, ProducerWithoutRetries
from jepsen_like.chaos.clients.session import CLOSING_THREAD
from jepsen_like.chaos.clients.share_worker import ShareWorker, drain_share_group
from jepsen_like.chaos.clients.topics import create_topics, delete_topics, warm_up
from jepsen_like.chaos.clients.transactional_worker import COPY_KEYS, TransactionalWorker, end_transactions
from jepsen_like.chaos.clients.worker import ClientKind, ClientTask, Consumers, UniqueNumbers, WorkerContext
from jepsen_like.chaos.clients.workload import PlainWorker, final_reads
from jepsen_like.history import OpType

_HEARTBEAT_INTERVAL_S = 1.0
_CLOSE_TIMEOUT_S = 3.0
"""How long the process waits for its clients to leave their groups. The exit closes their connections in any case."""


def _probe_leaders(context: WorkerContext) -> None:
    from jepsen_like.chaos.clients.leader_probe import probe_leaders  # No other client needs Trio, which is slow to import.

    probe_leaders(context)


def _read_back(context: WorkerContext) -> Iterator[str]:
    """The last client of a run. It ends the open transactions and reads every partition, so that the checker can tell what was lost.

    Yields a sentence for each step that did not complete.
    """
    settings = context.settings
    for transactional_id in end_transactions(context):
        yield f"The last transaction of {transactional_id} could not be ended."
    if settings.consumers is Consumers.SHARE and not drain_share_group(context):
        yield "The share group did not consume all records in time."
    if problem := final_reads(context, [*settings.keys, *(COPY_KEYS if settings.transactional_workers else ())]):
        yield problem


_PROGRAMS: Mapping[ClientKind, Callable[[WorkerContext], Iterable[str] | None]] = {
    ClientKind.PLAIN: lambda context: PlainWorker(context).run(),
    ClientKind.TRANSACTIONAL: lambda context: TransactionalWorker(context).run(),
    ClientKind.PIPELINED: lambda context: PipelinedProducer(context).run(),
    ClientKind.WITHOUT_RETRIES: lambda context: ProducerWithoutRetries(context).run(),
    ClientKind.SHARE: lambda context: ShareWorker(context).run(),
    ClientKind.CLASSIC_MEMBER: lambda context: ClassicMember(context).run(),
    ClientKind.CONSUMER_MEMBER: lambda context: ConsumerMember(context).run(),
    ClientKind.PROBE: _probe_leaders,
    ClientKind.CREATE_TOPICS: create_topics,
    ClientKind.WARM_UP: warm_up,
    ClientKind.READ_BACK: _read_back,
    ClientKind.DELETE_TOPICS: delete_topics,
}
"""What each kind of client runs. A program may return sentences for the report."""


class _Run:
    """The connection to the run, which is also this process's `OperationLog`."""

    def __init__(self) -> None:
        self._lock = threading.Lock()

    def invoke(self, process: int, f: str, value: Any) -> None:
        self.complete(OpType.INVOKE, process, f, value)

    def complete(self, kind: OpType, process: int, f: str, value: Any, error: str | None = None) -> None:
        self.send(["op", time.monotonic_ns(), kind.value, process, f, value, error])

    def send(self, message: Sequence[object]) -> None:
        """Sends a message at once, so that the history has an operation before it can take effect."""
        with self._lock:
            try:
                sys.stdout.write(json.dumps(message) + "\n")
                sys.stdout.flush()
            except BrokenPipeError:
                os._exit(1)

    def send_heartbeats(self) -> None:
        while True:
            time.sleep(_HEARTBEAT_INTERVAL_S)
            self.send(["alive"])


def _wait_for_stop(stop: threading.Event) -> None:
    for _ in sys.stdin:
        stop.set()
    os._exit(1)  # the run has exited


def _main() -> int:
    run, stop = _Run(), threading.Event()
    task = ClientTask.from_json(json.loads(sys.stdin.readline()))
    threading.Thread(target=run.send_heartbeats, daemon=True).start()
    run.send(["ready"])
    sys.stdin.readline()
    threading.Thread(target=_wait_for_stop, args=(stop,), daemon=True).start()
    numbers = UniqueNumbers(values=itertools.count(task.first, task.step), processes=itertools.count(task.first, task.step))
    try:
        for note in _PROGRAMS[task.kind](WorkerContext(task=task, numbers=numbers, recording=run, stop=stop)) or ():
            run.send(["note", note])
    except Exception as error:
        traceback.print_exc()
        run.send(["failed", str(error) or repr(error)])
        return 1
    deadline_s = time.monotonic() + _CLOSE_TIMEOUT_S
    while any(each.name == CLOSING_THREAD for each in threading.enumerate()) and time.monotonic() < deadline_s:
        time.sleep(0.02)
    return 0


if __name__ == "__main__":
    os._exit(_main())  # A normal exit would destroy the librdkafka clients, which can block.
