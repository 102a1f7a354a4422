"""Grades a solution: calls it with fixed examples and all small inputs, and then runs it in simulated clusters.

Invariants
- The score is 100 only if every check passes.
- The same file always gets the same report, unless the student's own code is random.
"""

from __future__ import annotations

import functools
from collections.abc import Callable, Iterable, Iterator, Sequence
from fractions import Fraction

import attrs

from raftkafka.base.printable import printable_lines
from raftkafka.base.texts import say
from raftkafka.teaching.labs.calls import Call
from raftkafka.teaching.labs.catalog import Exercise, Lab, Scenario
from raftkafka.teaching.labs.cluster_runs import ClusterRun, shrunken
from raftkafka.teaching.labs.contracts import PROGRESS, SAFETY, WrongAnswer, mistake_in
from raftkafka.teaching.labs.failure_page import viewer_data
from raftkafka.teaching.labs.projects.grader import check_project
from raftkafka.teaching.labs.report import Report, counts_row, damage_text, paragraph, problem_lines, trace_lines
from raftkafka.teaching.labs.small_inputs import small_calls
from raftkafka.teaching.labs.solution import Solution, SolutionError

DEFAULT_SEEDS = 20
MAX_FAILED_SEEDS = 3
"""After this many random runs have failed, the remaining ones are skipped and earn no points."""
MAX_ERRORS = 5
"""After this many errors the remaining calls are skipped, because stopping an endless loop takes time."""
MAX_EXPLAINED = 3
WEIGHTS = {"examples": 30, "small-inputs": 30, "scenarios": 20, "seeds": 20}


@attrs.frozen
class _Part:
    """One row of the score table."""

    name: str
    passed: int
    failed: int
    total: int

    @property
    def share(self) -> Fraction:
        """The share of the points. The small inputs earn theirs only together, because most of them are easy."""
        return Fraction(self.passed == self.total) if self.name == "small-inputs" else Fraction(self.passed, self.total)


def check(
    lab: Exercise,
    source: str,
    *,
    language: str = "en",
    seeds: int = DEFAULT_SEEDS,
    file_name: str | None = None,
    stages: Sequence[int] = (),
    on_progress: Callable[[str], None] = lambda line: None,
) -> Report:
    """Returns the report for a student's file. It raises nothing for a mistake in that file. `on_progress` gets each row of the score.

    `stages` selects stages of a project, by default all. A lab has no stages, and is always graded whole.
    """
    file_name = file_name or lab.file_name
    try:
        if not isinstance(lab, Lab):
            return check_project(lab, source, language=language, seeds=seeds, stages=stages, file_name=file_name, on_progress=on_progress)
        load = functools.partial(Solution, source, lab.functions, file_name=file_name)
        return _Grading(lab, load, language, on_progress).run(seeds)
    except SolutionError as error:
        lines = [lab.title(language), "", *problem_lines(error, language), "", say("labs.score", language, score=0)]
        summary = printable_lines(" ".join(error.explanation(language).split()))
        return Report(lab=lab.name, status="error", summary=summary, text=printable_lines("\n".join(lines)))


class _Grading:
    """The checks of one solution, and what they have found so far."""

    def __init__(self, lab: Lab, load: Callable[[], Solution], language: str, on_progress: Callable[[str], None]) -> None:
        self._lab = lab
        self._load = load
        self._language = language
        self._on_progress = on_progress
        self._parts: list[_Part] = []
        self._wrong_calls: list[tuple[WrongAnswer | SolutionError, str]] = []
        """Each failed call, with the situation that it stands for."""
        self._failed_runs: list[ClusterRun] = []

    def run(self, seeds: int) -> Report:
        """Runs all checks. Raises `SolutionError` if the file cannot be loaded or no call produces an answer."""
        lab, language = self._lab, self._language
        self._check_calls("examples", [(each.call, each.situation[language]) for each in lab.examples])
        self._check_calls("small-inputs", [(call, "") for function in lab.functions for call in small_calls(function)])
        errors = [problem for problem, _ in self._wrong_calls if isinstance(problem, SolutionError)]
        if errors and not any(part.passed for part in self._parts):
            raise errors[0]
        self._check_runs("scenarios", list(lab.scenarios), max_failures=len(lab.scenarios))
        random_runs = [
            Scenario(seed=seed, profile=lab.random_profile, plan=None, situation={language: say("labs.random-run", language, seed=seed)})
            for seed in range(1, seeds + 1)
        ]
        self._check_runs("seeds", random_runs, max_failures=MAX_FAILED_SEEDS)
        return self._report()

    def _check_calls(self, name: str, calls: list[tuple[Call, str]]) -> None:
        solution, passed, errors, failed_before = self._load(), 0, 0, len(self._wrong_calls)
        for call, situation in calls:
            try:
                answer = solution.answer(call)
            except SolutionError as error:
                self._wrong_calls.append((error, situation))
                errors += 1
                if errors >= MAX_ERRORS:
                    break
                continue
            mistake = mistake_in(call, answer)
            if mistake is None:
                passed += 1
            else:
                self._wrong_calls.append((WrongAnswer(call, answer, mistake, solution.printed), situation))
        self._add(_Part(name, passed, len(self._wrong_calls) - failed_before, len(calls)))

    def _check_runs(self, name: str, scenarios: list[Scenario], *, max_failures: int) -> None:
        passed = failed = 0
        for scenario in scenarios:
            run = ClusterRun(self._load, scenario)
            if run.passed:
                passed += 1
                continue
            self._failed_runs.append(run)
            failed += 1
            if failed >= max_failures:
                break
        self._add(_Part(name, passed, failed, len(scenarios)))

    def _add(self, part: _Part) -> None:
        if part.total:
            self._parts.append(part)
            self._on_progress(self._row(part))

    def _row(self, part: _Part) -> str:
        return counts_row(part.name, self._language, passed=part.passed, failed=part.failed, total=part.total)

    def _report(self) -> Report:
        language = self._language
        score = int(100 * sum(WEIGHTS[part.name] * part.share for part in self._parts) / sum(WEIGHTS[part.name] for part in self._parts))
        violated = {problem.mistake.kind if isinstance(problem, WrongAnswer) else PROGRESS for problem, _ in self._wrong_calls}
        violated.update(*(run.violated for run in self._failed_runs))
        # A run that shows real damage teaches more than one that only has a wrong answer, and a short run is easier to read.
        best = min(self._failed_runs, key=lambda run: (run.damage is None, SAFETY not in run.violated, run.result.events), default=None)
        run = None if best is None else shrunken(self._load, best)
        lines = [
            self._lab.title(language),
            "",
            *map(self._row, self._parts),
            "",
            *(say(f"labs.{kind}-{'fails' if kind in violated else 'holds'}", language) for kind in (SAFETY, PROGRESS)),
            *self._failure_lines(run),
            "",
            say("labs.score", language, score=score),
        ]
        return Report(
            lab=self._lab.name,
            status="failed" if violated else "passed",
            score=score,
            is_safe=SAFETY not in violated,
            makes_progress=PROGRESS not in violated,
            summary=printable_lines(" ".join(self._summary(run).split())),
            text=printable_lines("\n".join(lines)),
            trace=None if run is None else viewer_data(run, title=self._lab.title(language), language=language),
        )

    def _summary(self, run: ClusterRun | None) -> str:
        if run is not None:
            return run.moment.problem.explanation(self._language) if run.moment is not None else damage_text(run, self._language)
        if self._wrong_calls:
            return self._wrong_calls[0][0].explanation(self._language)
        return say("labs.not-repeatable", self._language) if self._failed_runs else ""

    def _failure_lines(self, run: ClusterRun | None) -> Iterator[str]:
        """Yields the shrunken run, and one failed call for each other kind of mistake."""
        language, explained = self._language, set()
        if run is not None:
            yield from _heading(say("labs.trace-heading", language), run.scenario.situation[language])
            yield from trace_lines(run, language)
            if run.moment is not None:
                yield from ("", say("labs.marked-call", language), "", *problem_lines(run.moment.problem, language))
                explained.add(_kind_of(run.moment.problem))
        elif self._failed_runs:
            yield from ("", paragraph(say("labs.not-repeatable", language)))
        for problem, situation in self._wrong_calls:
            if _kind_of(problem) not in explained and len(explained) < MAX_EXPLAINED:
                explained.add(_kind_of(problem))
                yield from _heading(say("labs.call-heading", language), situation)
                yield from problem_lines(problem, language)


def _kind_of(problem: WrongAnswer | SolutionError) -> str:
    return problem.mistake.key if isinstance(problem, WrongAnswer) else "error"


def _heading(title: str, situation: str) -> Iterable[str]:
    return ("", f"--- {title} ---", *([paragraph(situation)] if situation else []), "")
