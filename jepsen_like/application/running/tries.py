"""Runs the tries of `--shrink`, and puts their results into the report and the short plans of the failed run."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

import attrs

from jepsen_like.application.reports.files import write_reports
from jepsen_like.application.reports.report import Report
from jepsen_like.application.running.run import run_application
from jepsen_like.application.selection import Selection
from jepsen_like.application.settings import Application
from jepsen_like.application.short_plans import plan_text, write_short_plan
from jepsen_like.application.shrinking import Shrinker, Try
from jepsen_like.application.verdict import Verdict
from jepsen_like.chaos.options import ChaosError, Options
from jepsen_like.chaos.steps import interrupts
from raftkafka.base.printable import printable
from raftkafka.cluster.faults.plans import NO_FAULTS, parse_plan
from raftkafka.faults.kinds import Runtime

TRIES_FOLDER = "tries"


def shrink_errors(application: Application, options: Options, report: Report, directory: Path, *, say: Callable[[str], None]) -> Report:
    """Shrinks the plan of each error, and writes the reports again. Ctrl-C keeps the results so far."""

    # A try runs all its trials, but keeps the job's database and containers.
    selection = Selection(job_number=application.selection.job_number)

    def run_try(wanted: Try, number: int) -> Verdict:
        faults = wanted.faults
        # The seed of a plan draws the random moments, which should differ from try to try.
        script = parse_plan(plan_text(faults), seed=options.seed + number, runtime=Runtime.APPLICATION) if faults else ()
        try_report, _ = run_application(
            attrs.evolve(application, has_own_faults=True, selection=selection, fails_fast=False, knows_its_error=not wanted.awaits_stalls),
            attrs.evolve(
                options,
                script=script,
                faults=NO_FAULTS,
                time_s=wanted.without_faults_s or options.time_s,
                directory=directory / TRIES_FOLDER,
            ),
            is_quiet=True,
        )
        if try_report.was_interrupted:
            raise KeyboardInterrupt
        return try_report.verdict

    say(f"Shrinking the faults of each error. The reports of the tries are in {printable(str(directory / TRIES_FOLDER))}.")
    shrinker = Shrinker(report.all_faults, run_try, lambda text: say(printable(text)))
    plans = list(report.short_plans)
    try:
        with interrupts():
            for index, error in enumerate(report.verdict.errors):
                faults, experiment = shrinker.shrink(error)
                plans[index] = write_short_plan(application, directory, index + 1, error, faults, experiment)
    except KeyboardInterrupt:
        say("The shrinking was interrupted.")
        report = attrs.evolve(report, was_interrupted=True)
    except ChaosError as error:
        say(f"The shrinking has ended early, because a try could not run: {printable(str(error))}")
    return write_reports(attrs.evolve(report, short_plans=plans), directory)
