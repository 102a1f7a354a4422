"""The faults that kill, restart and pause an instance, aimed at a step of its work.

A signal alone would come milliseconds too late. So the brokers first hold back the request that would end the step, as a stalled network
would, and the signal follows when that request arrives:

    fetch         its output and its commits are held back, so that it has fetched records in hand
    output        its commits are held back, so that the output is written but not committed
    commit        its output is held back until it commits anyway; without output to Kafka, the commit's response is delayed
    transaction   the end of its transaction is held back
    rebalance     an instance restarts with uncommitted records, and the new assignment is held back

Invariant: a fault is over only when its instance works again, has fallen silent, or has had `WORKING_S` to do so.
"""

from __future__ import annotations

import contextlib
import math
import threading
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from itertools import pairwise, takewhile

import attrs

from jepsen_like.application.capture_files import LiveCaptures
from jepsen_like.application.observations import Observations, Process, Request
from jepsen_like.application.processes.instances import Instance, Instances
from jepsen_like.application.running.listeners import listener_of
from jepsen_like.application.running.sessions import expire, sessions_of
from jepsen_like.application.running.takeover import Takeover
from raftkafka.cluster.faults.active_fault import ActiveFault
from raftkafka.cluster.faults.conditions import Conditions, ResponseRule
from raftkafka.cluster.faults.network_faults import counter_file
from raftkafka.cluster.faults.targets import Target
from raftkafka.cluster.layout import ClusterError
from raftkafka.faults.kinds import MOMENTS
from raftkafka.protocol.api_keys import ApiKey

AIM_S = 6.0
"""The longest wait for a request. Automatic commits come every 5 s."""
REBALANCE_S = 15.0
WORKING_S = 45.0
SILENT_S = 20.0
"""A running client sends heartbeats or fetches far more often. This limit only ends a wait, and decides no finding."""
TAKEOVER_S = 30.0
"""A longer pause would reach the default transaction timeout, which aborts the work of the zombie."""
MAX_SESSION_S = 10.0
"""A pause lasts longer than a session timeout of up to this length. The run ends a longer session early."""
_AIMING_POLL_S = 0.01
_POLL_S = 0.1
_HELD_S = 0.8
"""A request that has had no response for this long is held back."""
_ZOMBIE = "that resumes after another instance has processed its records"
_COMMITS = (ApiKey.OFFSET_COMMIT, ApiKey.TXN_OFFSET_COMMIT)
_HELD_BACK = {
    "fetch": (ApiKey.PRODUCE, *_COMMITS),
    "output": _COMMITS,
    "commit": (ApiKey.PRODUCE,),
    "transaction": (ApiKey.END_TXN,),
    "rebalance": (ApiKey.SYNC_GROUP,),
}

_Condition = Callable[[Observations], bool]


class InstanceFaults:
    """The actions of these faults for the injector. They run one at a time."""

    def __init__(self, instances: Instances, captures: LiveCaptures) -> None:
        self._instances = instances
        self._captures = captures
        self._turn = threading.Lock()

    @property
    def actions(self) -> Mapping[str, Callable[[ActiveFault], None]]:
        return {"kill-instance": self._kill, "restart-instance": self._restart, "pause-instance": self._pause}

    def _kill(self, fault: ActiveFault) -> None:
        with self._victim(fault, "kill") as instance, self._neighbour(fault, instance) as neighbour:
            with self._aimed(fault, instance, neighbour, held_ms=int(1000 * REBALANCE_S)):
                instance.kill()
            self._start_again(fault, instance, neighbour)

    def _restart(self, fault: ActiveFault) -> None:
        with self._victim(fault, "gracefully restart") as instance:
            instance.stop()
            self._start_again(fault, instance)

    def _pause(self, fault: ActiveFault) -> None:
        """Pauses again if no other instance took over. Offsets in the victim's open transaction block its successor, for example."""
        with self._victim(fault, "pause") as instance, self._neighbour(fault, instance) as neighbour:
            has_lost_partitions = self._pause_once(fault, instance, neighbour)
            if not has_lost_partitions and fault.spec.requests.at == "fetch" and not fault.cancelled.is_set():
                self._await_work(fault, instance, since_s=time.time())
                if instance.process.end is None:
                    has_lost_partitions = self._pause_once(fault, instance, neighbour)
            if not has_lost_partitions:
                fault.record.missed = _ZOMBIE
        self._await_work(fault, instance, since_s=time.time())

    def _pause_once(self, fault: ActiveFault, instance: Instance, neighbour: Instance) -> bool:
        with contextlib.ExitStack() as pause:
            # The connections of the held requests close during the pause, so the zombie sends them again when it resumes.
            with self._aimed(fault, instance, neighbour, held_ms=1_000):
                pause.enter_context(instance.paused())
            neighbour.start()
            has_lost_partitions = self._lose_partitions(fault, instance.process)
            fault.wait()
        return has_lost_partitions

    @contextlib.contextmanager
    def _victim(self, fault: ActiveFault, verb: str) -> Iterator[Instance]:
        """Chooses a running instance, and prefers those that have moved records lately."""
        with self._turn:
            running = [each for each in self._instances.all if each.process.end is None and fault.spec.target in ("any", f"i{each.number}")]
            if not running:
                raise ClusterError("the instance is not running.")
            with self._captures.now() as seen:
                instance = fault.rng.choice([each for each in running if _has_moved(seen, each.number, time.time() - 2)] or running)
            with instance.lock:
                moment = fault.spec.requests.at
                fault.announce(f"{verb} instance {instance.number}{f' {MOMENTS[moment]}' if moment else ''}", Target(nodes=(), text=""))
                fault.record.instance = instance.number
                fault.record.resolved = (attrs.evolve(fault.spec, target=f"i{instance.number}"),)
                fault.in_effect.set()  # From here on, the end of the run can cancel the wait for the moment.
                yield instance

    @contextlib.contextmanager
    def _neighbour(self, fault: ActiveFault, instance: Instance) -> Iterator[Instance]:
        """Yields the instance whose restart begins a rebalance. That is the victim itself if it is alone, or if none is needed."""
        others = [each for each in self._instances.all if each is not instance and each.process.end is None]
        neighbour = fault.rng.choice(others) if others and fault.spec.requests.at == "rebalance" else instance
        with neighbour.lock:
            try:
                yield neighbour
            finally:
                neighbour.start()

    @contextlib.contextmanager
    def _aimed(self, fault: ActiveFault, instance: Instance, neighbour: Instance, *, held_ms: int) -> Iterator[None]:
        """Enters the block at the fault's moment, or when the wait for it has ended."""
        moment, number = fault.spec.requests.at, instance.number
        if moment is None:
            yield
            return
        with self._captures.now() as seen:
            produces = any(each.connection.instance == number for each in seen.sends[-200:])
            limit_s = _commit_interval_s(seen, number) if moment == "commit" and produces else AIM_S
        delays_commit = moment == "commit" and not produces
        began_s = time.time()
        _hold_back(fault, number, _COMMITS if delays_commit else _HELD_BACK[moment], {"late_ms": held_ms, "lost": not delays_commit})
        since_s = time.time()
        if moment == "rebalance":
            self._stop_with_uncommitted_records(fault, neighbour)
            self._instances.release(neighbour.process)
            instance.start()
            limit_s = WORKING_S if neighbour is instance else REBALANCE_S
        has_come = self._await(fault, _moment(moment, number, began_s, since_s, produces=produces), limit_s, interval_s=_AIMING_POLL_S)
        yield
        fault.hold(Conditions())
        record = fault.record
        if not has_come:
            if moment == "commit" and produces:
                record.deviation = "while its output was held back, because it did not commit without the output"
            else:
                record.deviation, record.missed = "at a random moment", MOMENTS[moment]
            record.text = record.text.replace(MOMENTS[moment], record.deviation)
        if moment == "rebalance":
            record.text += f", after a graceful restart of instance {neighbour.number}"

    def _stop_with_uncommitted_records(self, fault: ActiveFault, instance: Instance) -> None:
        """A shutdown with nothing to commit cannot show that the last commit fails."""

        def await_records() -> None:
            since_s = time.time()
            self._await(fault, lambda seen: _has_fetched_after_commit(seen, instance.number, since_s), AIM_S, interval_s=_AIMING_POLL_S)

        instance.stop(await_moment=await_records)

    def _start_again(self, fault: ActiveFault, *instances: Instance) -> None:
        try:
            self._instances.release(instances[0].process)
            fault.wait()
        finally:
            for each in instances:
                each.start()
        for each in instances:
            self._await_work(fault, each, since_s=each.process.at_s)

    def _await_work(self, fault: ActiveFault, instance: Instance, *, since_s: float) -> None:
        """An instance that has no partitions moves no records, but it stays in its group."""

        def works(seen: Observations) -> bool:
            events = [
                each.at_s for each in seen.member_events[-100:] if each.connection.instance == instance.number and each.at_s > since_s
            ]
            is_idle = bool(events) and events[-1] - events[0] > AIM_S
            return _has_moved(seen, instance.number, since_s + 0.5) or is_idle or instance.process.end is not None or instance.has_failed

        def is_over(seen: Observations) -> bool:
            return works(seen) or _has_fallen_silent(seen, instance.process, since_s, time.time())

        self._await(fault, is_over, WORKING_S, interval_s=_POLL_S)

    def _lose_partitions(self, fault: ActiveFault, process: Process) -> bool:
        """Waits until the paused process is out of its groups, and others have done its work. Returns false if they have not."""
        with self._captures.now() as seen:
            sessions = sessions_of(seen, process)
            takeover = Takeover(seen, process.instance, time.time())
        if not sessions:
            return True
        timeout_s = max(each.timeout_s for each in sessions.values())
        fault.cancelled.wait(timeout_s + 0.5 if timeout_s <= MAX_SESSION_S else 1.0)
        expire(fault.nodes, sessions, [])
        if not takeover.partitions or len(self._instances.all) == 1:
            return True
        return self._await(fault, takeover.has_begun, REBALANCE_S, interval_s=_POLL_S) and self._await(
            fault, lambda seen: takeover.is_complete(seen, time.time()), TAKEOVER_S, interval_s=_POLL_S
        )

    def _await(self, fault: ActiveFault, condition: _Condition, limit_s: float, *, interval_s: float) -> bool:
        deadline_s = time.monotonic() + limit_s
        while True:
            with self._captures.now() as seen:
                if condition(seen):
                    return True
            if time.monotonic() > deadline_s or fault.cancelled.wait(interval_s):
                return False


def _hold_back(fault: ActiveFault, instance: int, keys: Sequence[ApiKey], effect: Mapping[str, object]) -> None:
    """The rules of other faults have the positive numbers."""
    fields = {**effect, "listeners": [listener_of(instance)], "tally": str(counter_file(fault))}
    nodes = frozenset(fault.nodes.node_ids)
    rules = {-(fault.record.number * 1_000 + key): ResponseRule(nodes=nodes, fields={"api_key": int(key), **fields}) for key in keys}
    fault.hold(Conditions(rules=rules))


def _moment(moment: str, instance: int, began_s: float, since_s: float, *, produces: bool) -> _Condition:
    """The brokers began to hold back requests one after another, between `began_s` and `since_s`."""

    def is_due(request: Request) -> bool:
        """A client that waits for an earlier held request sends no further one."""
        return request.at_s > since_s or (request.responded_s is None and time.time() > since_s + _HELD_S)

    def requests(seen: Observations, *keys: ApiKey) -> list[Request]:
        recent = takewhile(lambda each: each.at_s > began_s, reversed(seen.requests))
        return [each for each in recent if each.connection.instance == instance and each.api_key in keys and is_due(each)]

    def has_committed_without_output(seen: Observations) -> bool:
        held = requests(seen, ApiKey.PRODUCE)
        return bool(held) and any(each.at_s > held[-1].at_s and each.responded_s for each in requests(seen, ApiKey.OFFSET_COMMIT))

    def has_fetched(seen: Observations) -> bool:
        recent = takewhile(lambda each: each.at_s > since_s, reversed(seen.deliveries))
        return any(seen.identity(each.client).instance == instance for each in recent)

    def has_rejoined(seen: Observations) -> bool:
        own = [each for each in seen.member_events[-100:] if each.connection.instance == instance]
        return any(after.at_s > since_s and before.generation != after.generation >= 0 for before, after in pairwise(own))

    match moment:
        case "commit" if produces:
            return has_committed_without_output
        case "commit":
            return lambda seen: bool(requests(seen, *_COMMITS))
        case "fetch" if not produces:
            return has_fetched
        case "rebalance":
            return has_rejoined
        case _:
            return lambda seen: bool(requests(seen, *_HELD_BACK[moment]))


def _has_fetched_after_commit(seen: Observations, instance: int, since_s: float) -> bool:
    """Whether the instance has fetched since a new commit, so that its next automatic commit is far away. It is true without commits."""
    commits = [each.at_s for each in seen.commits[-60:] if seen.identity(each.client).instance == instance]
    first_s = next((at_s for at_s in commits if at_s > since_s), math.inf)
    recent = takewhile(lambda each: each.at_s > first_s, reversed(seen.deliveries))
    return not seen.commits or any(seen.identity(each.client).instance == instance for each in recent)


def _has_moved(seen: Observations, instance: int, since_s: float) -> bool:
    sends = takewhile(lambda each: each.at_s > since_s, reversed(seen.sends))
    deliveries = takewhile(lambda each: each.at_s > since_s, reversed(seen.deliveries))
    clients = {each.client for each in sends if not each.has_failed} | {each.client for each in deliveries}
    return any(seen.identity(each).instance == instance for each in clients)


def _has_fallen_silent(seen: Observations, process: Process, since_s: float, now_s: float) -> bool:
    """A process that waits for a response is not silent, and neither is one that is still starting."""
    recent = takewhile(lambda each: each.at_s > since_s, reversed(seen.requests))
    own = (each for each in recent if each.connection.instance == process.instance)
    last_s = max((seen.waited_until_s(each, now_s) for each in own), default=since_s)
    return now_s - last_s > SILENT_S and _has_moved(seen, process.instance, process.at_s)


def _commit_interval_s(seen: Observations, instance: int) -> float:
    """Returns how long it takes to see that an instance does not commit."""
    times = sorted({each.at_s for each in seen.commits[-60:] if seen.identity(each.client).instance == instance})[-6:]
    return AIM_S if len(times) < 6 else min(AIM_S, 1 + 2 * max(after - before for before, after in pairwise(times)))
