"""The list of a run's trials. It decides which of them this cluster runs, and shows the progress.

Invariant: however the run ends, each trial that was added has exactly one result.
"""

from __future__ import annotations

import contextlib
import functools
import math
import time
from collections.abc import Callable, Iterator, Sequence

import attrs

from jepsen_like.application.faults import estimates
from jepsen_like.application.faults.claims import Claims
from jepsen_like.application.faults.trial_runner import OUT_OF_REACH, TrialRunner
from jepsen_like.application.faults.trials import INSTANCE_GROUP, Trial
from jepsen_like.application.findings import counted
from jepsen_like.application.live.watch import ApplicationEnded, Watch
from jepsen_like.application.selection import matches
from jepsen_like.application.settings import Application
from jepsen_like.application.trial_results import TrialOutcome, TrialResult
from jepsen_like.application.verdict import Ending, Omission, Reason

OVER_BUDGET = "--budget left too little time"
FAILED_FAST = "--fail-fast ended the run"
_SHOWN_IN_MINUTES_S = 115


@attrs.define(eq=False)
class Agenda:
    """Within `reporting`, `add` the trials, and `run` or `omit` each of the `pending` ones.

    `deadline_s` is the Unix time at which the budget ends. `check_suspicions` is that of `--fail-fast`, and `note` writes to the fault log.
    """

    _application: Application
    _runner: TrialRunner
    _watch: Watch
    _ending: Ending
    _claims: Claims
    _deadline_s: float
    _note: Callable[[str], None]
    _check_suspicions: Callable[[], None] | None

    trials: list[Trial] = attrs.field(init=False, factory=list)
    round_left_s: float | None = attrs.field(init=False, default=None)
    """What is left of `--time`. The trials of the round take that long, however many there are."""
    _results: dict[str, TrialResult] = attrs.field(init=False, factory=dict)
    _expected_s: dict[str, float] = attrs.field(init=False, factory=dict)
    """The estimate for each selected trial of this shard."""
    _slowdowns: estimates.Slowdowns = attrs.field(init=False, factory=estimates.Slowdowns)

    @property
    def pending(self) -> list[Trial]:
        return [trial for trial in self.trials if trial.name not in self._results]

    @property
    def why_stopped(self) -> str | None:
        """Why no further trial can begin, as a clause."""
        return self._runner.why_not_working or (FAILED_FAST if self._claims.is_stopped else None)

    @property
    def is_over_budget(self) -> bool:
        return any(result.reason == OVER_BUDGET for result in self._results.values())

    def add(self, trials: Sequence[Trial], *, is_for_any_shard: bool = False) -> list[Trial]:
        """Adds trials with new names, and returns those that the user has selected for this shard."""
        selection = self._application.selection
        shard = None if is_for_any_shard else selection.shard
        self.trials += trials
        with self._watch.now() as seen:
            for trial in trials:
                if (reason := selection.why_excluded(trial.name)) is not None:
                    self._results[trial.name] = trial.result(TrialOutcome.NOT_TESTED, reason)
                elif shard is not None and (number := estimates.shard_of(trial, shard.total)) != shard.number:
                    self._results[trial.name] = trial.result(TrialOutcome.ELSEWHERE, f"it belongs to shard {number}")
                else:
                    self._expected_s[trial.name] = estimates.expected_s(trial, seen)
        return [trial for trial in trials if trial.name in self._expected_s]

    def announce(self) -> None:
        """Estimates a thorough run, and warns of patterns that match no trial. They are no error, because the trials follow the service."""
        selection = self._application.selection
        names = [trial.name for trial in self.trials]
        allowed = [each.trial_pattern for each in self._application.allowed if each.trial_pattern]
        unmatched = []
        for option, patterns in (("--only", selection.only), ("--skip", selection.skip), ("--allow", allowed)):
            unmatched += [f"{pattern!r} of {option}" for pattern in patterns if not any(matches(name, pattern) for name in names)]
        if unmatched:
            self._watch.say(f"Warning: no trial matches {' or '.join(unmatched)}. The trials are: {', '.join(names)}.")
            self._ending.omit(Reason.OPTIONAL, f"No trial matches {' or '.join(unmatched)}.")
        if selection.is_thorough:
            minutes = math.ceil(sum(self._expected_s.values()) / selection.job_count / 60)
            self._watch.say(f"--thorough has {counted(len(self._expected_s), 'trial')}, which will take about {minutes} min.")
        if all(selection.why_excluded(name) for name in names):
            self._ending.omit(Reason.CUT_SHORT, "--only and --skip leave no trial. The report lists the names of all trials.")

    def omit(self, trial: Trial, reason: str) -> None:
        """Lists a trial as not tested. Another job may still run it."""
        self._results[trial.name] = trial.result(TrialOutcome.NOT_TESTED, reason)

    def run(self, trial: Trial, *, delay_s: float = 0.0) -> TrialResult:
        """Runs a pending trial, unless something prevents that. Raises `ApplicationEnded`, and the errors of `check_suspicions`.

        `delay_s` is the time for which an earlier outage still excuses an exit. Only a trial that this cluster runs waits for it.
        """
        if self._check_suspicions is not None and not self._claims.is_claimed(trial.name) and self.why_stopped is None:
            self._check_suspicions()
        if (reason := self.why_stopped) is not None:
            self.omit(trial, reason)
            if self._runner.why_not_working is not None or self._application.selection.job_count == 1:
                self._ending.omit(Reason.UNMET, f"The remaining faults were not injected, because {reason}.")
        elif not self._claims.try_claim(trial.name):
            self._results[trial.name] = trial.result(TrialOutcome.ELSEWHERE, "another job has taken it")
        elif not self._runner.are_instances_reachable and (trial.has_instance_fault or trial.is_from_plan):
            self.omit(trial, OUT_OF_REACH)
        elif time.time() + delay_s + self._estimate_s(trial) + estimates.ending_s(self._watch.course.measured) > self._deadline_s:
            self.omit(trial, OVER_BUDGET)
        else:
            if delay_s:
                self._watch.sleep(delay_s, doing="waiting to see whether the outage makes the application exit")
            self._inject(trial)
        return self._results[trial.name]

    @contextlib.contextmanager
    def reporting(self) -> Iterator[None]:
        """Adds the results to the run's ending, however the block ends."""
        reason = "the run ended early"
        try:
            yield
        except ApplicationEnded:
            reason = "the application had ended"
            if any(map(_must_precede_an_exit, self.pending)):
                text = "The application ended before the run had injected its essential faults. Let it work until SIGTERM."
                self._ending.omit(Reason.UNMET, text)
            raise
        finally:
            self._watch.describe_position = lambda: ""
            for trial in self.pending:
                self.omit(trial, FAILED_FAST if self._claims.is_stopped else reason)
            self._ending.trials += (self._results[trial.name] for trial in self.trials)
            self._require_essentials_within_budget()

    def _inject(self, trial: Trial) -> None:
        began_s = time.time()
        self._watch.course.trial_began_s.append(began_s)
        position = f"trial {len(self._expected_s) - len(self._unclaimed())} of {len(self._expected_s)}"
        self._watch.describe_position = self._describer(position, trial, began_s)
        self._note(f"{position}: {trial.name}")
        result = attrs.evolve(self._runner.run(trial), began_s=began_s, duration_s=time.time() - began_s)
        self._results[trial.name] = result
        self._slowdowns.add(trial, result.duration_s / self._expected_s[trial.name])
        self._note(f"{trial.name}: {result.text}")
        if result.outcome is TrialOutcome.FAILED and self._application.fails_fast:
            self._claims.stop()

    def _describer(self, position: str, current: Trial, began_s: float) -> Callable[[], str]:
        """Returns a function for the progress line. It renews the estimate once a second, because that reads all remaining trials."""

        @functools.lru_cache(maxsize=1)
        def text_at(_second: int) -> str:
            return f"{position}, {_time_left_text(self._remaining_s(current, began_s))}; "

        return lambda: text_at(int(time.time()))

    def _unclaimed(self) -> list[Trial]:
        names = self._claims.unclaimed(trial.name for trial in self.pending)
        return [trial for trial in self.trials if trial.name in names]

    def _estimate_s(self, *trials: Trial) -> float:
        return sum(self._expected_s[trial.name] * self._slowdowns.expected_for(trial) for trial in trials)

    def _remaining_s(self, current: Trial, began_s: float) -> float:
        """Returns how long the run will probably still take."""
        current_s = max(0.0, began_s + self._estimate_s(current) - time.time())
        later = self._unclaimed()
        job_count = self._application.selection.job_count
        round_s = self._estimate_s(*(trial for trial in later if trial.is_in_round)) / job_count
        others_s = self._estimate_s(*(trial for trial in later if not trial.is_in_round)) / job_count
        if self.round_left_s is not None:
            round_s = max(0.0, self.round_left_s)
        least_s = current_s + estimates.ending_s(self._watch.course.measured)
        return max(least_s, min(least_s + round_s + others_s, self._deadline_s - time.time()))

    def _require_essentials_within_budget(self) -> None:
        missed = [trial for trial in self.trials if trial.is_essential and self._results[trial.name].reason == OVER_BUDGET]
        if missed:
            needed_s = self._estimate_s(*missed)
            text = f"{OVER_BUDGET} for {counted(len(missed), 'essential trial')}. Raise it by about {needed_s:.0f} s, or use more --jobs."
            self._ending.omissions.insert(0, Omission(Reason.UNMET, text))


def _must_precede_an_exit(trial: Trial) -> bool:
    """Returns whether an application that ends before this trial cannot pass. A mere consumer may have no essential trial at all."""
    is_first_broker_fault = trial.group != INSTANCE_GROUP and not trial.is_in_round and trial.repetition == 1
    return trial.is_essential or trial.is_from_plan or is_first_broker_fault


def _time_left_text(seconds: float) -> str:
    if seconds < _SHOWN_IN_MINUTES_S:
        return f"about {round(seconds, -1):.0f} s left"
    return f"about {seconds / 60:.0f} min left"
