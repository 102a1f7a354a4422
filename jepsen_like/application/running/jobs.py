"""`--jobs`: runs the trials on several clusters at once, each in a process of its own, and merges their reports."""

from __future__ import annotations

import contextlib
import json
import pickle
import subprocess
import tempfile
import time
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

import attrs

from jepsen_like.application.faults.claims import Claims
from jepsen_like.application.reports.merged_files import write_merged_reports
from jepsen_like.application.reports.merging import Json, merged
from jepsen_like.application.running import job_process
from jepsen_like.application.running.job_process import Assignment, Message
from jepsen_like.application.running.run import checked_own_faults
from jepsen_like.application.selection import Shard
from jepsen_like.application.settings import Application
from jepsen_like.chaos.options import ChaosError, InvalidOptions, Options
from jepsen_like.chaos.reaper import Reaper
from jepsen_like.chaos.reporting.progress import ProgressLine
from jepsen_like.chaos.steps import interrupts, report_directory
from raftkafka.base.printable import printable
from raftkafka.base.program import module
from raftkafka.cluster.threads import BackgroundThread

_POLL_S = 0.2


class MergedRun(NamedTuple):
    data: Json
    directory: Path
    was_interrupted: bool


def run_jobs(application: Application, options: Options) -> MergedRun:
    """Executes a run with several jobs. Raises `ChaosError`."""
    checked_own_faults(application, options)
    selection = application.selection
    began_s = time.time()
    directory = report_directory(options)
    scratch = Path(tempfile.mkdtemp(prefix="raftkafka-chaos-"))
    jobs = []
    with Reaper(scratch), ProgressLine() as line, interrupts(), contextlib.ExitStack() as cleanup:
        line.say(printable(f"Report: {directory}"))
        for number in range(1, selection.job_count + 1):
            own_selection = attrs.evolve(selection, job_number=number)
            assignment = Assignment(
                application=attrs.evolve(application, selection=own_selection),
                options=options,
                directory=directory / f"job-{number}",
                claims=Claims(scratch),
                began_s=began_s,
            )
            job = _JobProcess(assignment, line)
            cleanup.callback(job.close)
            jobs.append(job)
        was_interrupted = _follow(jobs, line, began_s=began_s)
        line.say("")
    data = _merged_report(jobs, directory, shard=selection.shard)
    write_merged_reports(data, directory)
    return MergedRun(data, directory, was_interrupted)


class _JobProcess:
    """Starts a job, and prints its lines."""

    def __init__(self, assignment: Assignment, line: ProgressLine) -> None:
        self.name = assignment.directory.name
        self.progress = ""
        self.invalid_options: str | None = None
        self._line = line
        assignment.directory.mkdir()
        # In its own session, the job gets Ctrl-C only once: from the command.
        self.process = subprocess.Popen(module(job_process.__name__), stdin=subprocess.PIPE, stdout=subprocess.PIPE, start_new_session=True)
        self.thread = BackgroundThread(self._talk, args=(assignment,), name=self.name)
        self.thread.start()

    def close(self) -> None:
        """Ends the job at once if it still runs."""
        assert self.process.stdin is not None
        with contextlib.suppress(BrokenPipeError):
            self.process.stdin.close()
        self.process.wait()
        self.thread.join()

    def _talk(self, assignment: Assignment) -> None:
        assert self.process.stdin is not None and self.process.stdout is not None
        with contextlib.suppress(BrokenPipeError), self.process.stdout as messages:
            pickle.dump(assignment, self.process.stdin)
            self.process.stdin.flush()
            for encoded in messages:
                match json.loads(encoded):
                    case [Message.LINE, text]:
                        self.progress = ""
                        self._line.say(f"{self.name}: {text}")
                    case [Message.PROGRESS, text]:
                        self.progress = f"{self.name}: {text}"
                    case [Message.INVALID_OPTIONS, text]:
                        self.invalid_options = text
        self.process.wait()


def _follow(jobs: Sequence[_JobProcess], line: ProgressLine, *, began_s: float) -> bool:
    """Shows the progress until all jobs have exited, and passes each Ctrl-C or SIGTERM on to them. Returns whether there was one."""
    was_interrupted = False
    while True:
        try:
            while running := [job for job in jobs if job.thread.is_alive()]:
                if texts := [job.progress for job in running if job.progress]:
                    line.show(time.time() - began_s, "\n".join(texts))
                time.sleep(_POLL_S)
        except KeyboardInterrupt:
            was_interrupted = True
            for job in jobs:
                job.process.terminate()
        else:
            return was_interrupted


def _merged_report(jobs: Sequence[_JobProcess], directory: Path, *, shard: Shard | None) -> Json:
    parts = {}
    doubts = []
    for job in jobs:
        if job.invalid_options is not None:
            raise InvalidOptions(job.invalid_options)
        if all((directory / job.name / name).exists() for name in ("report.json", "junit.xml")):
            parts[job.name] = json.loads((directory / job.name / "report.json").read_bytes())
        else:
            doubts.append(f"{job.name} exited with code {job.process.returncode}, and left no report.")
    if not parts:
        raise ChaosError("no job has left a report.")
    return merged(parts, directory=directory, shard=str(shard) if shard else None, doubts=doubts)
