"""Grades a project: runs the scripted cases and the random runs of each stage, and shrinks and explains the first failure.

Invariants
- The score is 100 only if every run has passed, and a run passes only if the nodes did the work that its case waits for.
- The stages are graded independently, so a rare failure in one stage does not cost the points of the next.
"""

from __future__ import annotations

import random
import re
from collections.abc import Callable, Iterator, Sequence
from fractions import Fraction

import attrs

from raftkafka.base.printable import printable_lines
from raftkafka.base.texts import phrase, say, translate
from raftkafka.faults.kinds import ALL
from raftkafka.simulation import shrink
from raftkafka.simulation.faults import Fault, FaultPlan, FaultSettings, draw_plan
from raftkafka.simulation.profiles import Profile
from raftkafka.simulation.workload.settings import WorkloadSettings
from raftkafka.teaching.labs.contracts import PROGRESS, SAFETY
from raftkafka.teaching.labs.projects.checker import Finding
from raftkafka.teaching.labs.projects.explanation import explanation_lines, viewer_data
from raftkafka.teaching.labs.projects.project import Case, Project
from raftkafka.teaching.labs.projects.run import UNRELIABLE, ProjectRun
from raftkafka.teaching.labs.report import (
    PlayedRun,
    Report,
    closing_line,
    counts_row,
    failed_runs_rows,
    paragraph,
    result_row,
    unknown_case_report,
)
from raftkafka.teaching.labs.solution import StudentCode

CASES_SHARE = Fraction(3, 5)
"""The share of a stage's points for its scripted cases. The rest is for the random runs."""
MAX_FAILED_SEEDS = 3
DURATION_MS, REQUESTS_PER_SECOND = 3_000, 12
FAULTS = FaultSettings(duration_ms=DURATION_MS, mean_interval_ms=400, max_fault_ms=1_200, min_fault_ms=50, power_off_distance_ms=0)
SHRINK_EVENTS = 60_000
"""Shrinking stops after this many simulated events. Unlike a time limit, this is repeatable."""


@attrs.frozen
class _Trial:
    """A run that can be repeated: a scripted case, or the profile and the plan of a random run."""

    name: str
    stage: int
    seed: int
    case: Case | shrink.Case


@attrs.frozen(kw_only=True)
class FirstFailure:
    """The first run of a solution that fails."""

    stage: int
    case: str
    finding: Finding


def check_project(
    project: Project,
    source: str,
    *,
    language: str,
    seeds: int,
    stages: Sequence[int],
    file_name: str,
    on_progress: Callable[[str], None],
    case: str | None = None,
) -> Report:
    """Returns the report for these stages, or for all if there are none. Raises `SolutionError` if the file is not valid Python.

    With `case`, it plays only the run of that name, whatever `stages` and `seeds` are.
    """
    grading = _Grading(project, StudentCode(source, file_name), language)
    if case is not None:
        return grading.single_run_report(case)
    graded = stages or range(1, len(project.stages) + 1)
    rows: list[str] = []
    for number in graded:
        for row in grading.grade_stage(number, seeds):
            rows.append(row)
            on_progress(row)
    score = int(100 * grading.points / sum(project.stages[number - 1].points for number in graded))
    return grading.report(rows, score, only_stages=stages)


def first_failure(project: Project, source: str, *, seeds: int = 20) -> FirstFailure | None:
    """Plays the runs of `check_project`, the scripted ones first, until one fails. Returns None exactly if the solution scores 100."""
    grading = _Grading(project, StudentCode(source, project.file_name), "en")
    stages = range(1, len(project.stages) + 1)
    trials = [_Trial(case.name, stage, 1, case) for stage in stages for case in project.stages[stage - 1].cases]
    trials += [grading._random_trial(stage, seed) for seed in range(1, seeds + 1) for stage in stages]
    for trial in trials:
        if (finding := grading._run(trial).finding) is not None:
            return FirstFailure(stage=trial.stage, case=trial.name, finding=finding)
    return None


class _Grading:
    """The runs of one solution, and the failures that they have found so far."""

    def __init__(self, project: Project, code: StudentCode, language: str) -> None:
        self.points = Fraction(0)
        self._project = project
        self._code = code
        self._language = language
        self._failures: list[tuple[_Trial, ProjectRun]] = []
        self._played: list[PlayedRun] = []

    def grade_stage(self, number: int, seeds: int) -> Iterator[str]:
        """Yields the rows of the score table for one stage."""
        stage, language = self._project.stages[number - 1], self._language
        yield say("projects.stage", language, number=number, title=phrase(f"projects.{self._project.name}-stage-{number}"))
        passed_cases = 0
        for case in stage.cases:
            has_passed = self._passes(_Trial(case.name, number, 1, case))
            passed_cases += has_passed
            yield result_row(has_passed, case.name)
        passed = 0
        failed: list[str] = []
        while passed + len(failed) < seeds and len(failed) < MAX_FAILED_SEEDS:
            trial = self._random_trial(number, passed + len(failed) + 1)
            if self._passes(trial):
                passed += 1
            else:
                failed.append(trial.name)
        share = Fraction(passed_cases, len(stage.cases))
        if seeds:
            share = share * CASES_SHARE + Fraction(passed, seeds) * (1 - CASES_SHARE)
            yield counts_row("seeds", language, passed=passed, failed=len(failed), total=seeds)
            yield from failed_runs_rows(failed, language)
        self.points += stage.points * share
        earned = f"{int(10 * stage.points * share) / 10:g}"
        yield f"        {say('projects.points', language, points=earned, total=stage.points)}"

    def report(self, rows: Sequence[str], score: int, *, only_stages: Sequence[int]) -> Report:
        language, title = self._language, self._project.title(self._language)
        lines, summary, trace, explained_run = [title, "", *rows], "", None, None
        if self._failures:
            trial, failed = self._clearest_failure()
            trial = self._shrunk(trial, failed)
            run, explained_run = self._run(trial, records=True), trial.name
            lines += ["", f"--- {say('projects.failure-heading', language, stage=trial.stage)} ---", paragraph(self._situation(trial)), ""]
            if run.finding is None:
                summary = say("projects.not-repeatable", language)
                lines.append(paragraph(summary))
            else:
                summary, trace = translate(run.finding.text, language), viewer_data(run, title=f"{title} ({trial.name})", language=language)
                lines += explanation_lines(run, language)
        lines.append("")
        if only_stages:
            key = "projects.only-stage" if len(only_stages) == 1 else "projects.only-stages"
            lines.append(say(key, language, stage=", ".join(map(str, only_stages))))
        violated = {run.finding.kind for _, run in self._failures if run.finding is not None}
        return Report(
            lab=self._project.name,
            status="failed" if self._failures else "passed",
            score=score,
            is_safe=SAFETY not in violated,
            makes_progress=PROGRESS not in violated,
            summary=printable_lines(" ".join(summary.split())),
            text=printable_lines("\n".join([*lines, say("labs.score", language, score=score)])),
            trace=trace,
            runs=self._played,
            explained_run=explained_run,
        )

    def single_run_report(self, name: str) -> Report:
        """Plays one run, and returns a report with its trace and without a score. A failure is explained as in a full report."""
        language, title = self._language, self._project.title(self._language)
        trial = self._trial_named(name)
        if trial is None:
            return unknown_case_report(self._project.name, name, list(self._valid_names()), language)
        run = self._run(trial, records=True)
        if run.finding is not None and not isinstance(trial.case, Case):
            small_trial = self._shrunk(trial, run)
            small_run = self._run(small_trial, records=True)
            if small_run.finding is not None:
                trial, run = small_trial, small_run
        finding = run.finding
        lines = [title, "", result_row(finding is None, name), "", paragraph(self._situation(trial, is_shrunk=finding is not None)), ""]
        if finding is not None:
            lines += [*explanation_lines(run, language), ""]
        return Report(
            lab=self._project.name,
            status="passed" if finding is None else "failed",
            summary="" if finding is None else printable_lines(" ".join(translate(finding.text, language).split())),
            text=printable_lines("\n".join([*lines, closing_line(language, score=0, case=name)])),
            trace=viewer_data(run, title=f"{title} ({name})", language=language),
            runs=[PlayedRun(name=name, stage=trial.stage, passed=finding is None)],
            explained_run=None if finding is None else name,
            case=name,
        )

    def _trial_named(self, name: str) -> _Trial | None:
        """Returns the run that has this name in `Report.runs`, or None if the project has no such run."""
        for number, stage in enumerate(self._project.stages, 1):
            for case in stage.cases:
                if case.name == name:
                    return _Trial(name, number, 1, case)
            if match := re.fullmatch(rf"random-{number}-([1-9][0-9]{{0,8}})", name):
                return self._random_trial(number, int(match[1]))
        return None

    def _valid_names(self) -> Iterator[str]:
        for number, stage in enumerate(self._project.stages, 1):
            names = [*(case.name for case in stage.cases), f"random-{number}-1", f"random-{number}-2", "..."]
            yield say("projects.stage", self._language, number=number, title=", ".join(names))

    def _passes(self, trial: _Trial) -> bool:
        run = self._run(trial)
        self._played.append(PlayedRun(name=trial.name, stage=trial.stage, passed=run.finding is None))
        if run.finding is not None:
            self._failures.append((trial, run))
        return run.finding is None

    def _run(self, trial: _Trial, *, records: bool = False) -> ProjectRun:
        case, project = trial.case, self._project
        node_count = case.node_count if isinstance(case, Case) else case.profile.node_count
        run = ProjectRun(self._code, project.checker, stage=trial.stage, seed=trial.seed, node_count=node_count, records=records)
        if isinstance(case, Case):
            run.play(lambda: case.script(run))
        else:
            run.play(lambda: project.random_run(run, case.plan, case.profile.duration_ms, case.profile.workload.batches_per_second))
        return run

    def _random_trial(self, stage: int, seed: int) -> _Trial:
        rng = random.Random(f"{stage}/{seed}")
        node_count = rng.choice(self._project.node_counts)
        settings = attrs.evolve(FAULTS, kinds=self._project.stages[stage - 1].fault_kinds)
        faults = list(draw_plan(rng, settings, tuple(f"n{each + 1}" for each in range(node_count))).faults)
        if seed % 2:
            faults.append(Fault(at_ms=0, duration_ms=DURATION_MS, kind=UNRELIABLE, node=ALL, amount=20))
        profile = Profile(node_count=node_count, duration_ms=DURATION_MS, workload=WorkloadSettings(batches_per_second=REQUESTS_PER_SECOND))
        return _Trial(f"random-{stage}-{seed}", stage, seed, shrink.Case(profile, FaultPlan.of(faults)))

    def _clearest_failure(self) -> tuple[_Trial, ProjectRun]:
        """A student works on the earliest stage. There, a mistake names its cause, and a run with damage also shows why it matters."""

        def rank(failure: tuple[_Trial, ProjectRun]) -> tuple[int, bool, bool, bool]:
            trial, run = failure
            is_error = run.first_damage is not None and run.first_damage.key == "error"
            return trial.stage, run.first_mistake is None and not is_error, not isinstance(trial.case, Case), run.first_damage is None

        return min(self._failures, key=rank)

    def _shrunk(self, trial: _Trial, failed: ProjectRun) -> _Trial:
        """Returns a smaller random run with the same findings. A scripted case is already small."""
        if isinstance(trial.case, Case):
            return trial
        evaluate = _Evaluator(lambda case: self._run(attrs.evolve(trial, case=case)), self._project.node_counts)
        evaluate.remember(trial.case, failed)
        small = shrink.shrink(trial.seed, trial.case.profile, trial.case.plan, evaluate=evaluate)
        return attrs.evolve(trial, case=shrink.Case(small.profile, small.plan))

    def _situation(self, trial: _Trial, *, is_shrunk: bool = True) -> str:
        if isinstance(trial.case, Case):
            return f"{trial.case.name}: {say(f'projects.case-{trial.case.name}', self._language)}"
        key = "projects.random-run" if is_shrunk else "labs.random-run"
        return f"{trial.name}: {say(key, self._language, seed=trial.seed, count=len(trial.case.plan.faults))}"


@attrs.define
class _Evaluator:
    """Implements `shrink.Evaluate`. Most settings of a profile do not apply to a project, and changing one repeats no run."""

    run: Callable[[shrink.Case], ProjectRun]
    node_counts: Sequence[int]
    width: int = 1
    _events: int = 0
    _known: dict[object, shrink.Failure | None] = attrs.field(factory=dict)

    def __call__(self, cases: Sequence[shrink.Case]) -> Sequence[shrink.Failure | None]:
        for case in cases:
            if _identity(case) not in self._known and case.profile.node_count in self.node_counts and self._events < SHRINK_EVENTS:
                self.remember(case, self.run(case))
        return [self._known.get(_identity(case)) for case in cases]

    def remember(self, case: shrink.Case, run: ProjectRun) -> None:
        self._events += run.world.heap.event_count
        keys = [each.key for each in (run.first_mistake, run.first_damage) if each is not None]
        self._known[_identity(case)] = shrink.Failure(invariant=" ".join(keys), text="") if keys else None


def _identity(case: shrink.Case) -> object:
    return case.plan, case.profile.node_count, case.profile.duration_ms, case.profile.workload.batches_per_second
