"""Injects one trial at a time: it injects the faults, waits until the application works, and repeats them if they have not landed."""

from __future__ import annotations

import contextlib
import functools
import math
import time
from collections.abc import Collection, Sequence
from random import Random

import attrs

from jepsen_like.application import activity, kinds, thresholds
from jepsen_like.application.checks.effects import Effects, has_outlived
from jepsen_like.application.checks.evidence import clients_stalled_by
from jepsen_like.application.checks.recoveries import Recovery
from jepsen_like.application.checks.recovery_state import Obstacle, Unmeasured, Wait
from jepsen_like.application.checks.stalls import measure_stalls
from jepsen_like.application.faults import expiry
from jepsen_like.application.faults.followers import serving_follower
from jepsen_like.application.faults.holds import Holds
from jepsen_like.application.faults.instance_plan import DOWN_S
from jepsen_like.application.faults.loads import Loads
from jepsen_like.application.faults.recovery import RecoveryWait
from jepsen_like.application.faults.schedule import FaultSchedule
from jepsen_like.application.faults.trials import Duration, Landing, Trial, must_come_at_its_moment, step_of
from jepsen_like.application.findings import counted
from jepsen_like.application.live.watch import Watch
from jepsen_like.application.logs import Logs
from jepsen_like.application.observations import FaultSpan, Observations, Send
from jepsen_like.application.processes.instances import Instances
from jepsen_like.application.settings import Application
from jepsen_like.application.trial_results import TrialOutcome, TrialResult
from jepsen_like.application.verdict import Criteria, Ending, Reason
from raftkafka.cluster.faults.plans import Step
from raftkafka.cluster.layout import ClusterError
from raftkafka.faults.kinds import KINDS

FOLLOWER_FETCH_TIMEOUT_S = 15.0
OUT_OF_REACH = "the run cannot kill or pause the instances"
_NO_OUTPUT_IN_PAUSE = "The output in some pauses of the input, because the run did not see the last inputs reach it even without a fault."


@attrs.define(eq=False, slots=False)
class TrialRunner:
    """Adds the recoveries to `ending`, and whatever keeps the run from passing."""

    _instances: Instances
    _holds: Holds
    _application: Application
    _criteria: Criteria
    _schedule: FaultSchedule
    _watch: Watch
    _recovery: RecoveryWait
    _loads: Loads
    _ending: Ending

    why_not_working: str | None = attrs.field(init=False, default=None)
    """Why further trials would test nothing, as a clause."""
    are_instances_reachable: bool = attrs.field(init=False, default=True)

    def run(self, trial: Trial) -> TrialResult:
        """Injects a trial until it lands, or until its attempts are used up. The application must be working. Raises `ApplicationEnded`."""
        if not self._loads.supports(trial.load):
            reason = f"load={trial.load.value} needs --input-topic or --input-command"
            self._ending.omit(Reason.UNMET, f"The run could not test {trial.purpose}, because {reason}.")
            return trial.result(TrialOutcome.NOT_TESTED, reason)
        course = self._watch.course
        earlier_skip_count = len(course.skipped_faults)
        for attempt in range(trial.attempts):
            if attempt:
                self._schedule.note(f"{trial.purpose} has missed, and is repeated")
            steps = [attrs.evolve(step, seed=step.seed + attempt) for step in trial.steps]
            if trial.aims_at_serving_follower:
                steps = self._aimed_at_serving_follower(steps)
                if not steps:
                    return trial.result(TrialOutcome.NOT_TESTED, "no consumer fetched from a follower at that time")
            if (result := self._attempt_with_roles(attrs.evolve(trial, steps=steps))) is not None:
                return result
        if trial.fallback is not None and self.are_instances_reachable:
            self._schedule.note(f"{trial.purpose} has missed, so the run tries {trial.fallback.purpose}")
            return self.run(attrs.evolve(trial.fallback, name=trial.name))
        reason = f"the fault missed {counted(trial.attempts, 'time')}"
        if trial.duration is Duration.UNTIL_HIT:
            reason = "the application sent no such request"
        if len(course.skipped_faults) > earlier_skip_count:
            reason = f"the fault was skipped ({course.skipped_faults[-1].removesuffix('.')})"
        if trial.is_essential:
            self._ending.omit(Reason.UNMET, f"The run could not test {trial.purpose}, because {reason}.")
        return trial.result(TrialOutcome.NOT_TESTED, reason)

    def _attempt_with_roles(self, trial: Trial) -> TrialResult | None:
        """Makes an attempt when the nodes have the roles that a plan gives them, and the application has found the new leaders."""
        line = trial.steps[0].trial
        if line is None or not line.roles:
            return self._attempt(trial)
        earlier_count = len(self._watch.course.faults)
        try:
            trial = self._schedule.assign_roles(trial, line.roles)
        except ClusterError as error:
            reason = f"the nodes could not get their roles ({str(error).removesuffix('.')})"
            self._ending.omit(Reason.UNMET, f"The run could not test {trial.purpose}, because {reason}.")
            return trial.result(TrialOutcome.NOT_TESTED, reason)
        for elections in self._watch.course.faults[earlier_count:]:
            state = self._recovery.measure(Wait(fault_s=elections.at_s, needs_commits=True))
            if isinstance(state, Recovery) and not state.has_resumed:
                self._ending.recoveries.append(state)
                return self._stalled(trial, state)
        return self._attempt(trial)

    def _attempt(self, trial: Trial) -> TrialResult | None:
        """Injects a trial once, and waits for the application. Returns None if the trial has missed, and may be repeated."""
        earlier_count = len(self._watch.course.faults)
        earlier_skip_count = len(self._watch.course.skipped_faults)
        with self._loads.prepared(trial.load), self._instances.allowed_to_fail() if trial.allows_exits else contextlib.nullcontext():
            during = self._inject(trial)
            faults = self._watch.course.faults[earlier_count:]
            if not faults:
                return None
            if isinstance(during, Recovery) and not during.has_resumed:
                return self._stalled(trial, self._with_time_after_return(attrs.evolve(during, is_fault_held=True)))
            # Of overlapping faults, the recovery belongs to the fault of the brokers that ended last.
            last_fault = max(faults, key=lambda fault: (fault.instance is None, fault.until_s))
            after = self._measure(trial, last_fault.at_s, ())
        if isinstance(after, Recovery) and not after.has_resumed:
            return self._stalled(trial, self._with_time_after_return(after) if after.is_in_pause else after)
        if isinstance(after, Unmeasured) and not after.has_worked:
            self.why_not_working = after.obstacle.value
            return self._unmeasured(trial, after.obstacle)

        with self._watch.now() as live:
            seen = attrs.evolve(live, end_s=time.time())
            if any(fault.instance is not None and has_outlived(seen, fault) for fault in faults):
                self.are_instances_reachable = False  # The verdict explains this.
                return trial.result(TrialOutcome.NOT_TESTED, OUT_OF_REACH)
            if not has_landed(seen, trial, faults):
                return None
        if trial.cells and len(self._watch.course.skipped_faults) > earlier_skip_count:
            return None
        if trial.cells and (shortfalls := [fault.shortfall for fault in faults if fault.shortfall]):
            return trial.result(TrialOutcome.NOT_TESTED, shortfalls[0])
        if isinstance(after, Unmeasured):
            return self._unmeasured(trial, after.obstacle)
        if isinstance(during, Unmeasured):
            return self._unmeasured(trial, during.obstacle)
        recovery_s = max(after.took_s, during.took_s if during else 0.0)
        return attrs.evolve(trial.result(TrialOutcome.RECOVERED), recovery_s=recovery_s)

    def _aimed_at_serving_follower(self, steps: Sequence[Step]) -> list[Step]:
        """Returns the steps with a follower from which the application fetches as their target, or none if there is no such follower."""
        since_s = time.time()
        node_id = None

        def find_follower(seen: Observations) -> bool:
            nonlocal node_id
            node_id = serving_follower(seen, since_s)
            return node_id is not None

        if not self._watch.wait_for(find_follower, timeout_s=FOLLOWER_FETCH_TIMEOUT_S, doing="waiting for a fetch from a follower"):
            return []
        return [attrs.evolve(step, fault=attrs.evolve(step.fault, target=f"n{node_id}")) for step in steps]

    def _inject(self, trial: Trial) -> Recovery | Unmeasured | None:
        """Injects the faults until they are over. If they last until the application works, it returns the result of that wait."""
        self._schedule.attempts.append((time.time(), trial))
        self._prepare_expiry(trial)
        match trial.duration:
            case Duration.FIXED:
                self._loads.meet_fault()
                self._schedule.follow(trial.steps)
            case Duration.UNTIL_HIT:
                self._holds.keep_until_hit(trial.steps)
            case Duration.FROM_EFFECT:
                self._holds.keep_in_effect(trial.steps[0], meanwhile=trial.meanwhile)
            case Duration.UNTIL_RECOVERED:
                return self._holds.keep_broker_away(trial.steps[0], functools.partial(self._measure, trial), meanwhile=trial.meanwhile)
            case Duration.UNTIL_ADAPTED:
                return self._holds.keep_until_adapted(trial.steps[0], functools.partial(self._measure, trial), meanwhile=trial.meanwhile)
        return None

    def _prepare_expiry(self, trial: Trial) -> None:
        """Injects a run's first `expire-offsets` alone. It is an ordinary restart, which must not use up the trial's other faults."""
        steps = [step for step in (*trial.steps, *trial.meanwhile) if step.fault.kind == expiry.KIND]
        if steps and not any(fault.kind == expiry.KIND for fault in self._watch.course.faults):
            self._schedule.follow([attrs.evolve(steps[0], at_s=0.0)])

    def _measure(self, trial: Trial, fault_s: float, absent_nodes: Collection[int]) -> Recovery | Unmeasured:
        """Waits for the application. The result is stored at once, because the application may exit when a broker returns."""
        allows_outage = any(each.finding == kinds.OUTAGE.name and each.covers_trial(trial.name) for each in self._criteria.allowed)
        wait = Wait(
            fault_s=fault_s,
            absent_nodes=tuple(sorted(absent_nodes)),
            follows_failover=trial.awaits_recovery,
            needs_commits=trial.needs_commits and bool(absent_nodes),
            limit_s=None if allows_outage else self._criteria.max_outage_s,
            is_stall_allowed=self._is_stall_allowed(trial),
        )
        if (pause := self._loads.pause) is None:
            return self._await(wait)
        if not pause.is_output_due:
            self._ending.omit(Reason.OPTIONAL, _NO_OUTPUT_IN_PAUSE)
        in_pause = self._await(attrs.evolve(wait, pause=pause, follows_failover=True))
        self._loads.resume()
        if isinstance(in_pause, Unmeasured) or not in_pause.has_resumed:
            return in_pause
        state = self._await(wait)
        return max(state, in_pause, key=lambda each: each.took_s) if isinstance(state, Recovery) and state.has_resumed else state

    def _await(self, wait: Wait) -> Recovery | Unmeasured:
        state = self._recovery.measure(wait)
        if isinstance(state, Recovery):
            self._ending.recoveries.append(state)
        return state

    def _with_time_after_return(self, stall: Recovery) -> Recovery:
        """Waits briefly to see whether the end of the fault has cured the latest stall, and adds that to its record."""
        state = self._recovery.measure(Wait(fault_s=stall.fault_s, needs_commits=True, limit_s=thresholds.SLOW_NOTICE_S))
        if isinstance(state, Recovery):
            self._ending.recoveries[-1] = attrs.evolve(
                stall,
                after_return_s=state.took_s if state.has_resumed else math.inf,
                return_took_s=state.since_s - (stall.since_s + stall.took_s),
            )
        return self._ending.recoveries[-1]

    def _stalled(self, trial: Trial, stall: Recovery) -> TrialResult:
        """Returns the result of a trial from which the application has not recovered, and notes if no further trial can follow."""
        reason = f"the application did not {stall.slowest_activity} for {stall.took_s:.0f} s"
        is_allowed = not stall.has_users_limit and self._is_stall_allowed(trial)
        works_again = stall.after_return_s not in (None, math.inf)
        if works_again and stall.is_in_pause and self._loads.are_last_inputs_missing():
            self._ending.recoveries.remove(stall)  # Further input has not brought them, so the check of the output reports a loss.
            return trial.result(TrialOutcome.NOT_TESTED, "some of the last inputs never reached the output")
        wants_to_continue = is_allowed or (self._application.selection.is_thorough and not self._application.fails_fast)
        if not works_again and wants_to_continue and self._application.may_crash:
            works_again = self._try_restart(trial)
        if not works_again:
            self.why_not_working = reason
            if stall.has_users_limit:
                self._ending.omit(Reason.CUT_SHORT, "The run stopped waiting for the application when --max-outage had passed.")
        return trial.result(TrialOutcome.ALLOWED if is_allowed else TrialOutcome.FAILED, reason)

    def _is_stall_allowed(self, trial: Trial) -> bool:
        return bool(self._criteria.allowance(kinds.NO_RECOVERY, None, trial.name))

    def _try_restart(self, trial: Trial) -> bool:
        """Restarts every instance, so that a stall does not end the run. Returns whether the application works again."""
        self._schedule.note(f"the run restarts the application after its stall in {trial.name}, and continues")
        began_s = time.time()
        steps = [step_of(f"kill-instance i{instance.number}", Random(0), duration_s=DOWN_S) for instance in self._instances.all]
        self._inject(Trial(name=trial.name, steps=steps, purpose="a restart"))
        state = self._recovery.measure(Wait(fault_s=began_s, follows_failover=False))
        return isinstance(state, Recovery) and state.has_resumed

    def _unmeasured(self, trial: Trial, obstacle: Obstacle) -> TrialResult:
        """Returns the result of a trial whose recovery is unknown. The end of a fault may cure a stall, so a plan cannot pass then."""
        if trial.is_from_plan and trial.awaits_recovery and obstacle is not Obstacle.NO_SPARE_BROKER:
            self._ending.omit(Reason.UNMET, f"The run could not test the recovery from {trial.purpose}, because {obstacle}.")
        return trial.result(TrialOutcome.NOT_TESTED, obstacle.value)


def has_landed(seen: Observations, trial: Trial, faults: Sequence[FaultSpan]) -> bool:
    """Whether one of a trial's faults came at its moment, and hit a working client."""
    faults = [fault for fault in faults if not fault.is_preparation]
    needed_count = sum(map(must_come_at_its_moment, (*trial.steps, *trial.meanwhile)))
    if trial.is_from_plan and sum(not fault.missed for fault in faults) < needed_count:
        return False
    if trial.duration is Duration.UNTIL_HIT and any(KINDS[step.fault.kind].alters_responses for step in trial.steps):
        return any(fault.is_confirmed if trial.is_from_plan else fault.cells for fault in faults)
    effects = Effects(seen)
    stalls = measure_stalls(seen)
    for fault in faults:
        if fault.missed or not effects.clients_hit_by(fault, stalled=clients_stalled_by(fault, stalls)):
            continue
        sends = [send for send in activity.since(seen.sends, fault.at_s) if send.at_s < fault.until_s]
        sends = [send for send in sends if send.connection.broker.node_id in fault.nodes]
        if trial.lands_if is not Landing.HITS_CLIENT and not sends:
            continue
        if trial.lands_if is not Landing.LOSES_RECORD or _has_lost_a_record_or_could_not(seen, sends):
            return True
    return False


def _has_lost_a_record_or_could_not(seen: Observations, sends: Sequence[Send]) -> bool:
    """Whether a new leader lacks one of these batches that did not need acks=all, or one of them has no other replica to fail over to."""
    logs = Logs(seen)
    for send in sends:
        if send.acks != -1 and not send.has_failed and send.offset is not None:
            has_other_replicas = any(leadership.replicas > 1 for leadership in logs.leaderships[send.partition])
            if logs.truncated_by(send) is not None or not has_other_replicas:
                return True
    return False
