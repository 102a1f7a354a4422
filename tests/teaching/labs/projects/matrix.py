"""Tests the projects' grader on every design, bug and mutant. Run it with `python -m tests.teaching.labs.projects.matrix`.

It prints one line for each solution, and exits with 1 if the grader has judged one wrongly or a reason names no solution:
    passed      a design, or a bug or mutant that has a reason why it is harmless, scores 100
    caught      a bug or mutant fails a run
    SURVIVED    a bug or mutant scores 100, and has no reason
    REJECTED    a design, or a bug or mutant that has a reason, fails a run
    MISLED      a bug fails a run, but `explanations.toml` does not list that explanation for it
"""

from __future__ import annotations

import argparse
import hashlib
import json
import multiprocessing
import os
import sys
import time
from collections import Counter
from collections.abc import Iterator, Sequence
from concurrent.futures import ProcessPoolExecutor, as_completed
from pathlib import Path

import attrs

from raftkafka.teaching.labs.projects.catalog import PROJECTS
from raftkafka.teaching.labs.projects.grader import first_failure
from tests.teaching.labs.projects.designs import DESIGNS
from tests.teaching.labs.projects.variants import Variant, explanations, harmless_reasons, variants

WRONG_VERDICTS = ("SURVIVED", "REJECTED", "MISLED")


@attrs.frozen
class Result:
    """`failure` has the stage, the case and the key of the first failure, and is empty if the solution scores 100."""

    failure: str
    cpu_seconds: float

    @property
    def key(self) -> str:
        """The key of the failure's explanation."""
        return self.failure.rpartition(", ")[2]


def main(arguments: Sequence[str] | None = None) -> int:
    parser = _parser()
    options = parser.parse_args(arguments)
    if options.jobs < 1:
        parser.error(f"--jobs is {options.jobs}, and must be at least 1")
    everything, reasons = list(variants()), harmless_reasons()
    selected = [variant for variant in everything if _is_selected(variant, options)]
    if not selected:
        parser.error("no solution matches these options")
    wrong = [f"UNKNOWN   {design}: {name}" for design, name in sorted(reasons.keys() - {(item.design, item.name) for item in everything})]
    counts: Counter[str] = Counter()
    for variant, result in _results(selected, jobs=options.jobs, results_file=options.results):
        verdict = verdict_of(result, is_correct=variant.kind == "correct" or (variant.design, variant.name) in reasons)
        if verdict == "caught" and variant.kind == "bug" and result.key not in explanations().get((variant.project, variant.name), ()):
            verdict = "MISLED"
        line = f"{verdict:9} {result.cpu_seconds:5.1f} s  {variant.design}: {variant.name}  [{result.failure or 'score 100'}]"
        print(line, flush=True)
        counts[verdict] += 1
        if verdict in WRONG_VERDICTS:
            wrong.append(line)
    print("", *sorted(wrong), ", ".join(f"{count} {verdict}" for verdict, count in sorted(counts.items())), sep="\n")
    return 1 if wrong else 0


def verdict_of(result: Result, *, is_correct: bool) -> str:
    if is_correct:
        return "REJECTED" if result.failure else "passed"
    return "caught" if result.failure else "SURVIVED"


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(
        prog="python -m tests.teaching.labs.projects.matrix", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--project", choices=PROJECTS)
    parser.add_argument("--design", choices=DESIGNS, action="append", metavar="NAME", help="a file in solutions/; can be repeated")
    parser.add_argument("--kind", choices=("correct", "bug", "mutant"), action="append", help="can be repeated")
    parser.add_argument("--name", default="", metavar="TEXT", help="only the bugs and mutants whose name contains this text")
    parser.add_argument("--jobs", type=int, default=os.cpu_count() or 1, help="the number of processes (default: one for each core)")
    parser.add_argument(
        "--results",
        type=Path,
        metavar="FILE",
        help="append each result to this file, and reuse those that it has; delete it when the grader changes",
    )
    return parser


def _is_selected(variant: Variant, options: argparse.Namespace) -> bool:
    return (
        options.project in (None, variant.project)
        and (options.design is None or variant.design in options.design)
        and (options.kind is None or variant.kind in options.kind)
        and options.name in variant.name
    )


def _results(selected: Sequence[Variant], *, jobs: int, results_file: Path | None) -> Iterator[tuple[Variant, Result]]:
    """Yields the stored results, and then each new one as it comes. A result is stored under the digest of the solution's source."""
    stored = _read_results(results_file) if results_file is not None and results_file.exists() else {}
    yield from ((variant, stored[_digest(variant)]) for variant in selected if _digest(variant) in stored)
    for variant, result in _grade_all([variant for variant in selected if _digest(variant) not in stored], jobs):
        if results_file is not None:
            record = {"digest": _digest(variant), "design": variant.design, "name": variant.name, **attrs.asdict(result)}
            with results_file.open("a", encoding="utf-8") as file:
                file.write(json.dumps(record) + "\n")
        yield variant, result


def _read_results(path: Path) -> dict[str, Result]:
    records = map(json.loads, path.read_text(encoding="utf-8").splitlines())
    return {record["digest"]: Result(record["failure"], record["cpu_seconds"]) for record in records}


def _digest(variant: Variant) -> str:
    return hashlib.sha256(variant.source.encode()).hexdigest()


def _grade_all(pending: Sequence[Variant], jobs: int) -> Iterator[tuple[Variant, Result]]:
    if jobs == 1:
        yield from map(_grade, pending)
        return
    pool = ProcessPoolExecutor(jobs, mp_context=multiprocessing.get_context("spawn"))
    try:
        for future in as_completed([pool.submit(_grade, variant) for variant in pending]):
            yield future.result()
    finally:
        pool.shutdown(cancel_futures=True)


def _grade(variant: Variant) -> tuple[Variant, Result]:
    started = time.process_time()
    failure = first_failure(PROJECTS[variant.project], variant.source, stages=variant.stages)
    text = "" if failure is None else f"stage {failure.stage}, {failure.case}, {failure.finding.key}"
    return variant, Result(text, round(time.process_time() - started, 2))


if __name__ == "__main__":
    sys.exit(main())
