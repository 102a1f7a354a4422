"""Implements the `raftkafka lab` commands, which `lab_commands` declares."""

from __future__ import annotations

import contextlib
import shlex
from collections.abc import Sequence
from pathlib import Path

import attrs
import click

from raftkafka.base.advice import own_name
from raftkafka.base.texts import say
from raftkafka.cluster import commands as local_cluster
from raftkafka.cluster.layout import LAB_SOLUTIONS_FILE, load_layout
from raftkafka.cluster.processes import pid_of
from raftkafka.operating_system import usable_cpu_count
from raftkafka.teaching.fault_plans import exercise_file
from raftkafka.teaching.labs.catalog import LabError, has_lab_line, lab_named, lab_of, load_labs
from raftkafka.teaching.labs.isolation import Job, grade_in_processes
from raftkafka.teaching.labs.printing import printable
from raftkafka.teaching.labs.real_nodes import SavedSolution, save_solutions
from raftkafka.teaching.labs.report import Report
from raftkafka.teaching.labs.submissions import FAULT_PLAN, Submission, find_submissions, is_fault_plan, read_submission, write_grades
from raftkafka.trace.page import page

BASE_TIME_LIMIT_S = 30
MEMORY_LIMIT_MB = 1024


class LabActions:
    """The lab commands for one set of labs and one language. Each raises `LabError` or `OSError` for an expected failure."""

    def __init__(self, folder: Path | None, language: str) -> None:
        self._folder = folder
        self._labs = load_labs(folder)
        self._language = language

    def list_labs(self) -> None:
        titles = {name: lab.title(self._language) for name, lab in self._labs.items()} | {FAULT_PLAN: self._say("fault-plan-title")}
        for name, title in titles.items():
            click.echo(printable(f"{name.ljust(max(map(len, titles)))}  {title}"))
        click.echo(f"\n{self._say('list-hint', command=self._command('start', next(iter(titles))))}")

    def start(self, name: str, student: str | None) -> None:
        if name == FAULT_PLAN:
            path, text = Path(f"{FAULT_PLAN}.txt"), self._fault_plan_for(student)
        else:
            lab = lab_named(self._labs, name, self._language)
            path, text = Path(lab.file_name), lab.starter(self._language)
        try:
            with path.open("x", encoding="utf-8") as file:
                file.write(text)
        except FileExistsError:
            raise LabError(self._say("file-exists", file=path)) from None
        click.echo(self._say("started", file=path, command=self._command("check", str(path))))

    def check(self, files: Sequence[Path], *, seeds: int) -> bool:
        """Prints the report for each file, and returns whether they all passed."""
        jobs = {path: self._job(path, seeds=seeds) for path in files or self._files_here()}
        all_passed = True
        for path, job in jobs.items():
            click.echo(printable(self._say("checking", file=path)), err=True)
            ((_, report),) = grade_in_processes([job], parallel=1)
            click.echo(f"\n{report.text}")
            suffix, hint = (".html", "plan-page") if job.lab == FAULT_PLAN else (".failure.html", "page")
            page_path = path.with_suffix(suffix)
            if report.trace is None:
                page_path.unlink(missing_ok=True)  # It shows an earlier version of the solution.
            else:
                page_path.write_text(page(str(report.trace.get("title", path.name)), report.trace), encoding="utf-8")
                click.echo(printable(self._say(hint, file=f"{page_path.absolute().as_uri()}?lang={self._language}")))
            all_passed &= report.passed
        return all_passed

    def cluster(self, files: Sequence[Path], *, name: str, first_port: int | None, with_console: bool) -> None:
        """Starts a cluster with the solutions. A wrong solution gets a warning, and one that cannot run is rejected."""
        existing = load_layout(name)
        if existing is not None and not (existing.directory / LAB_SOLUTIONS_FILE).exists():
            raise LabError(self._say("not-a-lab-cluster", name=name))
        solutions = self._runnable_solutions(files or self._files_here(with_plans=False))
        if existing is not None and any(map(pid_of, existing.nodes)):
            local_cluster.down(name=name)
        local_cluster.up(
            name=name,
            node_count=None,
            first_port=first_port,
            any_port=True,  # A student often has another cluster running.
            with_console=with_console,
            before_start=lambda layout: save_solutions(solutions, layout.directory / LAB_SOLUTIONS_FILE),
        )
        layout = load_layout(name)
        assert layout is not None
        ready = self._say(
            "cluster-ready",
            functions=", ".join(function for solution in solutions for function in solution.functions),
            bootstrap=",".join(node.address for node in layout.nodes),
            raftkafka=own_name(),
            name=name,
            logs=f"{shlex.quote(str(layout.directory))}/*/{layout.nodes[0].log_path.name}",
        )
        click.echo(f"\n{ready}")

    def grade(
        self, folder: Path, *, csv_path: Path, json_path: Path, seeds: int, time_limit_s: int | None, memory_limit_mb: int, jobs: int | None
    ) -> None:
        submissions = find_submissions(folder)
        if not submissions:
            raise LabError(self._say("no-submissions", folder=folder))
        click.echo(self._say("not-a-sandbox"), err=True)
        reports: dict[Submission, Report] = {}
        queued: dict[Submission, Job] = {}

        def record(submission: Submission, report: Report) -> None:
            reports[submission] = attrs.evolve(report, trace=None)
            click.echo(printable(f"{report.score:>3}  {report.status:<12}  {report.lab:<14}  {submission.path or submission.student}"))

        for each in submissions:
            try:
                if each.path is None:
                    raise LabError(self._say("missing"))
                job = self._job(each.path, seeds=seeds)
            except LabError as error:
                record(each, Report(lab="", status="unreadable" if each.path else "missing", summary=str(error), text=str(error)))
            else:
                limit_s = time_limit_s or job.time_limit_s
                queued[each] = attrs.evolve(job, student=each.student, time_limit_s=limit_s, memory_limit_mb=memory_limit_mb)
        owners = list(queued)
        with contextlib.closing(grade_in_processes(list(queued.values()), parallel=jobs or usable_cpu_count())) as finished:
            for index, report in finished:
                record(owners[index], report)
        write_grades([(each, reports[each]) for each in submissions], csv_path=csv_path, json_path=json_path)
        click.echo(self._say("graded", count=len(submissions), csv=csv_path, json=json_path))

    def _fault_plan_for(self, student: str | None) -> str:
        if student is None:
            raise LabError(self._say("student-needed"))
        try:
            return exercise_file(student, self._language)
        except ValueError as error:
            raise LabError(str(error)) from None

    def _runnable_solutions(self, files: Sequence[Path]) -> list[SavedSolution]:
        solutions: list[SavedSolution] = []
        for path in files:
            job = self._job(path, seeds=0)
            functions = lab_named(self._labs, job.lab, self._language).functions
            for function in functions:
                if any(function in each.functions for each in solutions):
                    raise LabError(self._say("function-twice", function=function))
            click.echo(printable(self._say("checking", file=path)), err=True)
            ((_, report),) = grade_in_processes([job], parallel=1)
            if report.status not in ("passed", "failed"):
                raise LabError(report.text)
            if not report.passed:
                click.echo(printable(self._say("cluster-wrong", file=path, summary=report.summary)), err=True)
            solutions.append(SavedSolution(file_name=path.name, functions=functions, source=job.source, language=self._language))
        return solutions

    def _job(self, path: Path, *, seeds: int) -> Job:
        source = read_submission(path, self._language)
        return Job(
            lab=FAULT_PLAN if is_fault_plan(path) else lab_of(self._labs, source, self._language).name,
            source=source,
            file_name=path.name,
            language=self._language,
            seeds=seeds,
            labs_folder=None if self._folder is None else str(self._folder.absolute()),
            time_limit_s=BASE_TIME_LIMIT_S + seeds,
            memory_limit_mb=MEMORY_LIMIT_MB,
        )

    def _files_here(self, *, with_plans: bool = True) -> list[Path]:
        """Returns the lab files in the current directory. Other Python files are never run."""
        found = []
        for path in sorted(Path().iterdir()):
            with contextlib.suppress(LabError):
                if (with_plans and is_fault_plan(path)) or (path.suffix == ".py" and has_lab_line(read_submission(path, self._language))):
                    found.append(path)
        if not found:
            raise LabError(self._say("no-lab-files", command=self._command("start", next(iter(self._labs)))))
        return found

    def _command(self, *words: str) -> str:
        return f"{own_name()} lab {shlex.join((*words, *(() if self._folder is None else ('--labs', str(self._folder)))))}"

    def _say(self, key: str, **values: object) -> str:
        return say(f"labs.{key}", self._language, **values)
