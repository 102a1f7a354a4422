"""The faults that kill, restart and pause an instance. `aiming` finds the moment.

Invariant: a fault is over only when its instance works again, has exited, or has had the time to return to work.
"""

from __future__ import annotations

import contextlib
import threading
import time
from collections.abc import Callable, Iterator, Mapping

import attrs

from jepsen_like.application import activity, thresholds
from jepsen_like.application.faults import expiry
from jepsen_like.application.faults.aiming import Aim, await_condition
from jepsen_like.application.faults.sessions import session_timeout_s, sessions_of
from jepsen_like.application.faults.takeover import Takeover
from jepsen_like.application.live.flow import Flow
from jepsen_like.application.live.watch import Watch
from jepsen_like.application.observations import Observations, Process
from jepsen_like.application.processes.control import ControlError
from jepsen_like.application.processes.instances import Instance, Instances
from raftkafka.cluster.faults.active_fault import ACTIONS, ActiveFault
from raftkafka.cluster.faults.targets import Target
from raftkafka.cluster.layout import ClusterError
from raftkafka.faults.kinds import KINDS, MOMENTS

_AFTER_SESSION_S = 0.5
"""How much longer than its session timeout a group member is paused at least."""
_HELD_BEFORE_KILL_MS = 15_000
"""Long enough that a client does not get to react to a held request before the kill."""
_HELD_BEFORE_PAUSE_MS = 1_000
"""The connections of the held requests close during the pause, so the zombie sends them again when it resumes."""
_WAKING_S = 0.5
"""What an instance sends this soon after a pause may have been in its buffers, and does not show that it works."""
_ZOMBIE = "that resumes after another instance has processed its records"


class InstanceFaults:
    """The actions of these faults for the injector. They run one at a time."""

    def __init__(self, instances: Instances, watch: Watch, flow: Flow | None, *, max_outage_s: float | None = None) -> None:
        self.control_failures: list[str] = []
        """Sentences about the user's commands that have failed to kill, stop, pause or resume an instance."""
        self._instances = instances
        self._watch = watch
        self._flow = flow
        self._turn = threading.Lock()
        self._expiry = expiry.Expiry(watch, flow, max_outage_s=max_outage_s)

    @property
    def actions(self) -> Mapping[str, Callable[[ActiveFault], None]]:
        return {
            "kill-instance": self._kill,
            "kill-instance-in-outage": self._kill_in_outage,
            "restart-instance": self._restart,
            expiry.KIND: self._expire_offsets,
            "pause-instance": self._pause,
            **{name: self._inject_excusing_exits for name, kind in KINDS.items() if kind.excuses_exits},
        }

    # --- the actions

    def _kill(self, fault: ActiveFault) -> None:
        with self._victim(fault, "kill instance {}") as instance, self._neighbour(fault, instance) as neighbour:
            with self._watch.aiming(), self._aimed(fault, instance, neighbour, held_ms=_HELD_BEFORE_KILL_MS):
                instance.kill()
            self._start_again(fault, instance, neighbour)

    def _kill_in_outage(self, fault: ActiveFault) -> None:
        topic = fault.spec.requests.topic
        length_s = fault.amount / 1000
        outage = f"an outage of {'all topics' if topic is None else f'topic {topic}'}"
        with self._victim(fault, f"kill instance {{}} after {length_s:g} s of {outage}") as instance:
            aim = Aim(fault, instance, watch=self._watch, flow=self._flow, held_ms=0)
            with instance.allowed_to_fail():
                has_come = aim.await_end_of_outage(topic, length_s)
                instance.kill()
            aim.release()
            if not has_come:
                fault.record.missed = f"in {outage}"
                fault.record.deviation = "at a random moment, because the instance did not write to that topic"
                fault.record.text = f"kill instance {instance.number} {fault.record.deviation}"
            self._start_again(fault, instance)

    def _inject_excusing_exits(self, fault: ActiveFault) -> None:
        """Injects a fault of the brokers. The outage continues after its action, until its nodes have recovered."""
        record = fault.record

        def is_recent() -> bool:
            over_s = record.recovered_s or record.ended_s or time.time()
            return bool(record.began_s) and time.time() < over_s + thresholds.EXIT_AFTER_OUTAGE_S

        for instance in self._instances.all:
            instance.excuse_while(is_recent)
        ACTIONS[fault.spec.kind](fault)

    def _restart(self, fault: ActiveFault) -> None:
        with self._victim(fault, "gracefully restart instance {}") as instance:
            instance.stop()
            self._start_again(fault, instance)

    def _expire_offsets(self, fault: ActiveFault) -> None:
        """Restarts an instance without its offsets. Until the run knows that this is safe, the restart is an ordinary one."""
        offsets = self._expiry.await_final_offsets(fault)
        if self._expiry.needs_old_input is None:
            fault.record.is_preparation = True
            with self._victim(fault, "kill instance {}, to see whether it resumes at its committed offsets") as instance:
                instance.kill()
                self._start_again(fault, instance)
                with self._watch.now() as seen:
                    self._expiry.needs_old_input = expiry.reads_old_input(seen, instance.process, offsets)
            return
        with self._victim(fault, "kill instance {}, and restart it with expired offsets") as instance:
            instance.kill()
            with self._expiry.hiding(fault, instance, offsets):
                self._start_again(fault, instance)

    def _pause(self, fault: ActiveFault) -> None:
        """Pauses an instance, and once more if no other one took over. Offsets in its open transaction can block its successor."""
        with self._victim(fault, "pause instance {}") as instance, self._neighbour(fault, instance) as neighbour:
            has_lost_partitions = self._pause_once(fault, instance, neighbour)
            if not has_lost_partitions and fault.spec.requests.at == "fetch" and not fault.cancelled.is_set():
                self._await_work(fault, instance, since_s=time.time() + _WAKING_S)
                if instance.poll():
                    has_lost_partitions = self._pause_once(fault, instance, neighbour)
            if not has_lost_partitions:
                fault.record.missed = _ZOMBIE
        # The lock is free again, so that the run can restart a zombie that exits.
        self._await_work(fault, instance, since_s=time.time() + _WAKING_S)

    def _pause_once(self, fault: ActiveFault, instance: Instance, neighbour: Instance) -> bool:
        """Returns whether another instance took over during the pause."""
        with contextlib.ExitStack() as pause:
            with self._watch.aiming(), self._aimed(fault, instance, neighbour, held_ms=_HELD_BEFORE_PAUSE_MS):
                pause.enter_context(instance.paused())
            neighbour.start()
            has_lost_partitions = self._lose_partitions(fault, instance.process)
            fault.wait()
        return has_lost_partitions

    # --- choosing the instances and the moment

    @contextlib.contextmanager
    def _victim(self, fault: ActiveFault, text: str) -> Iterator[Instance]:
        """Chooses and locks the instance, and announces the fault. `text` has a place for the instance's number."""
        with self._turn:
            instance = self._choose_victim(fault)
            with instance.lock:
                moment = fault.spec.requests.at
                when = f" {MOMENTS[moment]}" if moment else ""
                fault.record.instance = instance.number
                fault.announce(text.format(instance.number) + when, Target(nodes=(), text=""))
                fault.record.resolved = (attrs.evolve(fault.spec, target=f"i{instance.number}"),)
                fault.in_effect.set()  # From here on, the end of the run can cancel the wait for the moment.
                try:
                    yield instance
                except ControlError as error:
                    if str(error) not in self.control_failures:
                        self.control_failures.append(str(error))
                    raise ClusterError(str(error)) from None

    def _choose_victim(self, fault: ActiveFault) -> Instance:
        """Returns a running instance. It prefers those that have just done the work at which the fault is aimed."""
        named = [instance for instance in self._instances.all if fault.spec.target in ("any", f"i{instance.number}")]
        running = [instance for instance in named if instance.process.end is None]
        if not running:
            raise ClusterError("the instance is not running.")
        with self._watch.now() as seen:
            recent_s = time.time() - thresholds.STEADY_PRODUCER_S - (seen.measured.send_interval_s or 0.0)
            topic = fault.spec.requests.topic
            writers = {activity.instance_of(seen, send) for send in activity.since(seen.sends, recent_s) if send.partition.topic == topic}
            movers = {activity.instance_of(seen, move) for move in activity.moves_since(seen, recent_s)}
        busy = [instance for instance in running if instance.number in (writers or movers)]
        return fault.rng.choice(busy or running)

    @contextlib.contextmanager
    def _neighbour(self, fault: ActiveFault, instance: Instance) -> Iterator[Instance]:
        """Yields the instance whose restart begins a rebalance. That is the victim itself if it is alone, or if none is needed."""
        others = [other for other in self._instances.all if other is not instance and other.process.end is None]
        needs_neighbour = fault.spec.requests.at == "rebalance"
        neighbour = fault.rng.choice(others) if others and needs_neighbour else instance
        with neighbour.lock:
            try:
                yield neighbour
            finally:
                neighbour.start()

    @contextlib.contextmanager
    def _aimed(self, fault: ActiveFault, instance: Instance, neighbour: Instance, *, held_ms: int) -> Iterator[None]:
        """Enters the block at the fault's moment, or when the wait for it has ended, and records which of the two it was."""
        moment = fault.spec.requests.at
        if moment is None:
            yield
            return
        aim = Aim(fault, instance, watch=self._watch, flow=self._flow, held_ms=held_ms)
        if moment == "rebalance":
            has_come = self._await_rebalance(fault, aim, instance, neighbour)
            yield
        else:
            # To hold a request back for a whole commit interval can be a long outage too.
            is_long = (self._watch.course.measured.commit_interval_s or 0.0) > thresholds.MIN_AIM_S
            with instance.allowed_to_fail() if is_long else contextlib.nullcontext():
                has_come = aim.await_moment(moment)
                yield
        aim.release()

        record = fault.record
        record.deviation = aim.deviation or ("" if has_come else "at a random moment")
        if not has_come:
            record.missed = MOMENTS[moment]
        if record.deviation:
            record.text = record.text.replace(MOMENTS[moment], record.deviation)
        if moment == "rebalance":
            record.text += f", after a graceful restart of instance {neighbour.number}"

    def _await_rebalance(self, fault: ActiveFault, aim: Aim, instance: Instance, neighbour: Instance) -> bool:
        def await_records() -> None:
            Aim(fault, neighbour, watch=self._watch, flow=self._flow, held_ms=0).await_uncommitted_records()

        def restart() -> None:
            neighbour.stop(await_moment=await_records)
            self._instances.release(neighbour.process)
            instance.start()  # A victim that is alone must come back to begin the rebalance. A neighbour comes back after the fault.

        is_alone = neighbour is instance
        return aim.await_rebalance(restart, activity.return_to_work_s(self._watch.course.measured) if is_alone else thresholds.REBALANCE_S)

    # --- afterwards

    def _start_again(self, fault: ActiveFault, victim: Instance, neighbour: Instance | None = None) -> None:
        """Frees the victim's partitions, keeps it down for the fault's duration, starts it, and waits until it works."""
        instances = list(dict.fromkeys([victim, neighbour or victim]))
        try:
            self._instances.release(victim.process)
            fault.wait()
        finally:
            for instance in instances:
                instance.start()
        for instance in instances:
            self._await_work(fault, instance, since_s=instance.process.at_s)

    def _await_work(self, fault: ActiveFault, instance: Instance, *, since_s: float) -> None:
        process = instance.process

        def is_over(seen: Observations) -> bool:
            has_exited = process.end is not None or instance.has_failed
            return has_exited or activity.is_at_work(seen, process, since_s=since_s, now_s=time.time())

        await_condition(fault, self._watch, is_over, activity.return_to_work_s(self._watch.course.measured))

    def _lose_partitions(self, fault: ActiveFault, process: Process) -> bool:
        """Waits until the paused process has lost its sessions, and others have done its work. Returns false if they have not."""
        with self._watch.now() as seen:
            sessions = sessions_of(seen, process)
            takeover = Takeover(seen, process.instance, time.time())
        if not sessions:
            return True
        timeout_s = max(session_timeout_s(fault.nodes, session) for session in sessions.values())
        # Even a short pause must last long enough for the brokers to see that the instance is silent.
        fault.cancelled.wait(max(timeout_s + _AFTER_SESSION_S, 2 * thresholds.REQUEST_GAP_S))
        if not takeover.partitions or len(self._instances.all) == 1:
            return True
        if not await_condition(fault, self._watch, takeover.has_begun, thresholds.REBALANCE_S):
            return False
        return await_condition(fault, self._watch, lambda seen: takeover.is_complete(seen, time.time()), thresholds.TAKEOVER_S)
