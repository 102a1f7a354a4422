"""The result of each trial of a run."""

from __future__ import annotations

import enum
import math
from collections import Counter
from collections.abc import Iterable, Sequence

import attrs

from jepsen_like.application.cells import Cell, CellResult, combined_results
from jepsen_like.application.checks.recovery_state import Obstacle
from jepsen_like.application.findings import Finding, Incident, counted
from jepsen_like.application.observations import FaultSpan, grouped

_MAX_LISTED_NAMES = 50


class TrialOutcome(enum.Enum):
    """What became of a trial. If several clusters report on one trial, the outcome that comes first here counts."""

    FAILED = "failed"
    ALLOWED = "allowed"
    """The application did not recover, but the user has accepted that."""
    RECOVERED = "recovered"
    NOT_TESTED = "not-tested"
    ELSEWHERE = "elsewhere"
    """The trial belongs to another shard or job."""


@attrs.frozen(kw_only=True)
class TrialResult:
    """`faults.trials.Trial` explains the first three fields."""

    name: str
    purpose: str
    is_essential: bool
    outcome: TrialOutcome
    reason: str = ""
    """Why it was not tested, or what did not resume. It follows the word "because"."""
    recovery_s: float | None = None
    errors: Sequence[str] = ()
    """The names of the findings that began in it and fail the run."""
    began_s: float | None = None
    duration_s: float = 0.0

    @property
    def has_missed(self) -> bool:
        """Whether it was not tested for another reason than that the run could not measure the recovery."""
        return self.outcome is TrialOutcome.NOT_TESTED and self.reason not in list(Obstacle)

    @property
    def text(self) -> str:
        if self.errors:
            return f"failed: {', '.join(self.errors)}"
        if self.outcome is TrialOutcome.RECOVERED:
            return f"recovered after {self.recovery_s:.1f} s"
        if self.outcome is TrialOutcome.NOT_TESTED:
            return f"not tested, because {self.reason}"
        return f"{self.outcome.value}: {self.reason}"


def with_errors(result: TrialResult, errors: Iterable[Finding]) -> TrialResult:
    """Returns the result as failed if one of the errors began in its trial. A loss often shows only at the end of the run."""
    end_s = math.inf if result.began_s is None else result.began_s + result.duration_s

    def began_in_trial(incident: Incident) -> bool:
        # A failed shutdown, for example, follows the last trial without being a part of it.
        came_later = incident.only_follows_fault and (incident.at_s or 0.0) > end_s
        return incident.fault is not None and incident.fault.trial == result.name and not came_later

    titles = [error.kind.title for error in errors if not error.needs_no_fault and any(map(began_in_trial, error.incidents))]
    if not titles:
        return result
    return attrs.evolve(result, outcome=TrialOutcome.FAILED, errors=list(dict.fromkeys(titles)))


def cell_results(cells: Iterable[Cell], results: Iterable[TrialResult], faults: Iterable[FaultSpan]) -> dict[Cell, CellResult]:
    """Gives each cell the result of the trials whose faults have tested it."""
    by_outcome = {
        TrialOutcome.RECOVERED: CellResult.PASSED,
        TrialOutcome.FAILED: CellResult.FAILED,
        TrialOutcome.ALLOWED: CellResult.FAILED,
    }
    by_trial = {result.name: by_outcome[result.outcome] for result in results if result.outcome in by_outcome}
    tested = [(cell, by_trial[fault.trial]) for fault in faults if fault.trial in by_trial for cell in fault.cells]
    return combined_results([*((cell, CellResult.NOT_TESTED) for cell in cells), *tested])


def doubts_about(results: Sequence[TrialResult]) -> list[str]:
    """Returns a doubt if every trial that began has missed. A fault that only prepared one, such as a restart, must not pass the run."""
    begun = [result for result in results if result.began_s is not None]
    if begun and all(result.has_missed for result in begun):
        return [f"Every trial has missed the application. {begun[0].name} was {begun[0].text}."]
    return []


def own_trials(results: Iterable[TrialResult]) -> list[TrialResult]:
    """Returns the results without those of other shards and jobs."""
    return [result for result in results if result.outcome is not TrialOutcome.ELSEWHERE]


def totals_text(results: Sequence[TrialResult]) -> str:
    """Returns, for example, `31 trials: 1 failed, 28 recovered, 2 not tested.`"""
    counts = Counter(result.outcome for result in results)
    parts = [f"{counts[outcome]} {outcome.value.replace('-', ' ')}" for outcome in TrialOutcome if counts[outcome]]
    return f"{counted(len(results), 'trial')}: {', '.join(parts)}."


def untested_trial_texts(results: Iterable[TrialResult]) -> list[str]:
    """Returns a sentence for each reason why trials were not tested."""
    untested = [result for result in results if result.outcome is TrialOutcome.NOT_TESTED]
    texts = []
    for reason, alike in grouped(untested, lambda result: result.reason).items():
        names = ", ".join(result.name for result in alike[:_MAX_LISTED_NAMES])
        if len(alike) > _MAX_LISTED_NAMES:
            names += ", and more"
        texts.append(f"{counted(len(alike), 'trial')}, because {reason}: {names}.")
    return texts
