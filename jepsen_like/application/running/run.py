"""One run of `raftkafka chaos --run`.

    start the cluster -> start the application -> wait for its first records -> faults -> heal -> stop it -> verify -> analyze -> report

Invariants
- However the run ends, it stops the nodes and the application's processes, and deletes the capture files, which hold the user's records.
- Every wait has a limit. The first Ctrl-C or SIGTERM ends the faults early, and the run is still reported.
"""

from __future__ import annotations

import math
import tempfile
import threading
import time
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any

import attrs

from jepsen_like.application.analysis import Criteria, Ending, analyze, data_requests
from jepsen_like.application.capture_reader import read_captures
from jepsen_like.application.findings import Severity
from jepsen_like.application.observations import FaultSpan, Observations
from jepsen_like.application.reports.ci_reports import report_json, report_junit
from jepsen_like.application.reports.html_report import report_page
from jepsen_like.application.reports.report import Report
from jepsen_like.application.reports.text_report import report_text
from jepsen_like.application.running.plan import SESSION_TIMEOUT_MS, first_faults, further_faults
from jepsen_like.application.running.process import BOOTSTRAP_VARIABLE, Command
from jepsen_like.chaos.nemesis import Nemesis
from jepsen_like.chaos.reaper import Reaper
from jepsen_like.chaos.reporting.progress import ProgressLine
from jepsen_like.chaos.run import (
    HEALTHY_TIMEOUT_S,
    ChaosError,
    InvalidOptions,
    Options,
    checked_plan,
    interrupts,
    keep_logs,
    report_directory,
    start_nodes,
)
from jepsen_like.chaos.systems import make_cluster, version_of
from jepsen_like.html_page import printable
from raftkafka.base.atomic_files import write_atomically
from raftkafka.base.capture_file import CAPTURE_DIR_KEY
from raftkafka.cluster.faults.command import failover_s
from raftkafka.cluster.faults.plans import Step
from raftkafka.cluster.layout import ClusterError
from raftkafka.cluster.nodes import Nodes
from raftkafka.cluster.waiting import poll_until
from raftkafka.operating_system import raise_open_file_limit

FIRST_RECORDS_TIMEOUT_S = 120.0
"""The command may have to compile the application first."""
FIRST_PRODUCER_S = 8.0
"""How long the faults wait for a producer after a consumer has started."""
WARM_UP_S = 1.5
SETTLE_S = 3.0
"""How long the application keeps running on the healed cluster."""
GRACE_S = 10.0
VERIFY_TIMEOUT_S = 300.0
_POLL_S = 0.25
_CANNOT_EXECUTE = (126, 127)
"""The shell's exit codes for a command that is not executable, or not found."""


@attrs.frozen(kw_only=True)
class Application:
    """The options that only this kind of run has. Without `has_own_faults`, the run uses the faults of `plan`."""

    command: str
    verify: str | None = None
    fail_on: Severity = Severity.ERROR
    has_own_faults: bool = False


def run_application(application: Application, options: Options) -> tuple[Report, Path]:
    """Executes a run, and returns its report and the report's directory. Raises `ChaosError` if it cannot be completed."""
    raise_open_file_limit()
    plan = checked_plan(options, range(1, options.node_count + 1))
    scratch = Path(tempfile.mkdtemp(prefix="raftkafka-chaos-"))
    with Reaper(scratch) as reaper, ProgressLine() as line, interrupts():
        captures = scratch / "captures"
        cluster = _make_cluster(options, scratch, captures)
        cluster.on_launch = reaper.watch
        run = _Run(application, options, cluster=cluster, reaper=reaper, captures=captures, directory=report_directory(options), line=line)
        line.say(f"Report: {run.directory}")
        try:
            run.execute(plan if application.has_own_faults else None)
        finally:
            cluster.close()
            keep_logs(cluster, run.directory, {})
        line.say("Analyzing what the brokers observed.\n")
        criteria = Criteria(max_outage_s=options.max_outage_s, fail_on=application.fail_on, needs_faults=bool(plan))
        verdict = analyze(run.observations(), run.ending, criteria)
    files = [*sorted(path.name for path in run.directory.iterdir()), "report.txt", "report.json", "junit.xml"]
    report = Report(verdict=verdict, version=version_of(cluster), facts=run.facts(), command=options.command, files=files)
    renderers = {"report.txt": report_text, "report.html": report_page, "report.json": report_json, "junit.xml": report_junit}
    for name, render in renderers.items():
        write_atomically(run.directory / name, render(report))
    return report, run.directory


def _make_cluster(options: Options, scratch: Path, captures: Path) -> Nodes:
    """An application's topics are created on first use, and survive the loss of one node."""
    if CAPTURE_DIR_KEY in options.settings:
        raise InvalidOptions(f"--run sets {CAPTURE_DIR_KEY} itself.")
    captures.mkdir()
    settings = {
        **({} if options.like_kafka else {"broker.session.timeout.ms": str(SESSION_TIMEOUT_MS)}),
        "num.partitions": "3",
        "min.insync.replicas": str(min(3, options.node_count) // 2 + 1),
        "offsets.topic.num.partitions": "4",
        "transaction.state.log.num.partitions": "4",
        **options.settings,
        CAPTURE_DIR_KEY: str(captures),
    }
    try:
        return make_cluster(
            "raftkafka",
            scratch,
            options.node_count,
            broken_rules=options.broken_rules,
            default_settings=True,
            like_kafka=options.like_kafka,
            settings=settings,
        )
    except ClusterError as error:
        raise InvalidOptions(str(error)) from None


class _FaultClock:
    """The nemesis's history. This kind of run needs only its clock, which starts with the application, like the times in the reports."""

    def __init__(self, start_s: float) -> None:
        self._start_s = time.monotonic() - (time.time() - start_s)

    def elapsed_s(self) -> float:
        return time.monotonic() - self._start_s

    def nemesis(self, fault: str, value: Mapping[str, Any]) -> None:
        pass


class _Run:
    """The steps between starting and stopping the cluster."""

    def __init__(
        self,
        application: Application,
        options: Options,
        *,
        cluster: Nodes,
        reaper: Reaper,
        captures: Path,
        directory: Path,
        line: ProgressLine,
    ) -> None:
        self.directory = directory
        self.ending = Ending()
        self._application = application
        self._options = options
        self._cluster = cluster
        self._reaper = reaper
        self._captures = captures
        self._line = line
        self._is_verified = False
        self._nemeses: list[Nemesis] = []
        self._faults: list[FaultSpan] = []
        self._start_s = self._end_s = self._stopped_s = math.inf

    def execute(self, plan: Sequence[Step] | None) -> None:
        """Runs the application under the plan, or under the default faults, and then the check."""
        self._line.say(f"Starting {self._options.node_count} nodes of {version_of(self._cluster)}.")
        start_nodes(self._cluster, self.directory)
        self._line.say(f"Starting the application with {BOOTSTRAP_VARIABLE}={self._cluster.bootstrap}.")
        self._start_s = time.time()
        command = self._start(self._application.command, "application.log")
        try:
            try:
                if self._wait_for_records(command):
                    self._inject_faults(command, plan)
                    self._wait(command, SETTLE_S)
            except KeyboardInterrupt:
                self._doubt(f"The run was interrupted after {time.time() - self._start_s:.0f} s.")
            self._stop(command)
        finally:
            command.kill()
        if self._application.verify is not None and not self.ending.doubts:
            self._verify(self._application.verify)

    def observations(self) -> Observations:
        seen = read_captures(self._captures, until_s=self._stopped_s)
        seen.start_s, seen.end_s, seen.faults = self._start_s, self._end_s, self._faults
        return seen

    def facts(self) -> dict[str, str]:
        """Returns what the reports say about the run."""
        options, ending = self._options, self.ending
        exited = "it was stopped with SIGTERM" if ending.exit_code is None else f"it exited with code {ending.exit_code}"
        settings = [*(["like Kafka"] if options.like_kafka else []), *(f"{key}={value}" for key, value in options.settings.items())]
        facts = {
            "command": self._application.command,
            "time": f"{self._end_s - self._start_s:.1f} s, until {exited}",
            "cluster": ", ".join([f"{options.node_count} nodes", f"seed {options.seed}", *settings]),
        }
        if self._application.verify is not None:
            outcome = "failed" if ending.verify_failure else "passed" if self._is_verified else "was not completed"
            facts["verify"] = f"{self._application.verify} ({outcome})"
        return facts

    def _start(self, command: str, log_name: str) -> Command:
        return Command(command, bootstrap=self._cluster.bootstrap, log=self.directory / log_name, watch=self._reaper.watch)

    def _doubt(self, *texts: str) -> None:
        self.ending = attrs.evolve(self.ending, doubts=[*self.ending.doubts, *texts])

    def _wait(self, command: Command, timeout_s: float, is_done: Callable[[], bool] = lambda: False) -> bool:
        """Waits for a timeout or a condition. Returns false as soon as the application has ended."""
        deadline_s = time.monotonic() + timeout_s
        while command.is_running() and not command.exit_code:
            if time.monotonic() >= deadline_s or is_done():
                return True
            time.sleep(_POLL_S)
        self._end_s = min(self._end_s, time.time())
        return False

    def _wait_for_records(self, command: Command) -> bool:
        """Waits until a client produces or fetches, because earlier faults would test nothing. Returns whether one did."""

        def has_begun() -> bool:
            waited_s = time.time() - self._start_s
            self._line.show(waited_s, f"{waited_s:8.1f} s  waiting for the application to produce or fetch")
            return bool(data_requests(read_captures(self._captures)))

        is_running = self._wait(command, FIRST_RECORDS_TIMEOUT_S, has_begun)
        if command.exit_code in _CANNOT_EXECUTE and not has_begun():
            raise InvalidOptions(f"the --run command could not be started: {printable(command.last_output())}")
        return is_running and has_begun()

    def _inject_faults(self, command: Command, plan: Sequence[Step] | None) -> None:
        """Injects faults until the time is over or the application has ended, and then heals the cluster."""
        if plan is None:
            self._wait(command, FIRST_PRODUCER_S, lambda: any(each.offset is not None for each in read_captures(self._captures).sends))
            if not self._wait(command, WARM_UP_S):
                return
        clock, stop = _FaultClock(self._start_s), threading.Event()
        seed, until_s = self._options.seed, clock.elapsed_s() + self._options.time_s
        longer_s = failover_s(self._cluster.layout)
        try:
            if plan is None:
                # The first faults are completed however long they take, so that a slow machine does not weaken the test.
                first = first_faults(read_captures(self._captures), seed=seed, failover_s=longer_s)
                if not self._run_plan(command, first, clock, stop, until_s=None):
                    return
                seen = read_captures(self._captures)
                plan = further_faults(seen, seed=seed, time_s=until_s - clock.elapsed_s(), failover_s=longer_s)
            self._run_plan(command, plan, clock, stop, until_s=until_s)
        finally:
            stop.set()
            self._heal(command)

    def _run_plan(
        self, command: Command, plan: Sequence[Step], clock: _FaultClock, stop: threading.Event, *, until_s: float | None
    ) -> bool:
        """Follows a plan until a time, or else to its end. Returns whether the application still runs."""
        begin_s = clock.elapsed_s()
        steps = [attrs.evolve(each, at_s=begin_s + each.at_s) for each in plan]
        nemesis = Nemesis(cluster=self._cluster, plan=steps, recording=clock, stop=stop)
        shown = 0

        def is_done() -> bool:
            nonlocal shown
            for text in nemesis.log[shown:]:
                self._line.say(printable(text))
                shown += 1
            now_s = clock.elapsed_s()
            self._line.show(now_s, f"{now_s:8.1f} s  active: {printable(nemesis.active_fault) or 'no fault'}")
            return nemesis.error is not None or (not nemesis.is_alive() if until_s is None else clock.elapsed_s() >= until_s)

        nemesis.start()
        self._nemeses.append(nemesis)
        is_running = self._wait(command, math.inf, is_done)
        if nemesis.error is not None:
            raise ChaosError(f"the fault injection failed with {nemesis.error!r}") from nemesis.error
        return is_running

    def _heal(self, command: Command) -> None:
        def is_healthy() -> bool:
            self._wait(command, 0)  # notes when the application exits
            return self._cluster.is_healthy()

        self._line.say("Ending all faults, and waiting until every replica is in sync.")
        try:
            for nemesis in self._nemeses[-1:]:
                nemesis.join()
                nemesis.heal()
            if not poll_until(is_healthy, timeout_s=HEALTHY_TIMEOUT_S, interval_s=0.1):
                self._doubt(f"The cluster did not recover within {HEALTHY_TIMEOUT_S:.0f} s of the last fault.")
        finally:
            for nemesis in self._nemeses:
                self._doubt(*nemesis.crashes)
                self._faults += (
                    FaultSpan(kind=each.kind, text=each.text, at_s=each.began_s, until_s=each.recovered_s or time.time(), nodes=each.nodes)
                    for each in nemesis.records
                )
            write_atomically(self.directory / "faults.txt", "".join(f"{printable(text)}\n" for each in self._nemeses for text in each.log))

    def _stop(self, command: Command) -> None:
        has_ended = not self._wait(command, 0)
        self._end_s = min(self._end_s, time.time())
        self.ending = attrs.evolve(self.ending, exit_code=command.exit_code if has_ended else None, last_output=command.last_output())
        self._line.say(f"The application exited with code {command.exit_code}." if has_ended else "Stopping the application with SIGTERM.")
        if not command.stop(grace_s=GRACE_S):
            self.ending = attrs.evolve(self.ending, killed_after_s=GRACE_S)
        self._stopped_s = time.time()

    def _verify(self, text: str) -> None:
        self._line.say("Running the --verify command.")
        command = self._start(text, "verify.log")
        try:
            poll_until(lambda: not command.is_running() or command.exit_code is not None, timeout_s=VERIFY_TIMEOUT_S)
            exit_code = command.exit_code
        except KeyboardInterrupt:
            self._doubt("The --verify command was interrupted.")
            return
        finally:
            command.kill()
        self._is_verified = exit_code == 0
        if exit_code != 0:
            how = f"did not exit within {VERIFY_TIMEOUT_S:.0f} s" if exit_code is None else f"exited with code {exit_code}"
            output = f" Its last output was: {command.last_output()}" if command.last_output() else ""
            self.ending = attrs.evolve(self.ending, verify_failure=f"It {how}.{output}")
