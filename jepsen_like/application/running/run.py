"""One run of `raftkafka chaos --run`.

    start the cluster and the application -> wait until it works -> faults -> heal -> catch up -> stop it -> verify -> analyze -> report

Invariants
- However the run ends, it stops the nodes and the application's processes, and deletes the capture files, which hold the user's records.
- Every wait has a limit. The first Ctrl-C or SIGTERM ends the faults early, and the run is still reported.
"""

from __future__ import annotations

import functools
import math
import tempfile
import time
from collections.abc import Callable, Sequence
from pathlib import Path

import attrs
import trio

from jepsen_like.application import kinds
from jepsen_like.application.analysis import Criteria, Ending, analyze
from jepsen_like.application.capture_files import LiveCaptures, read_captures
from jepsen_like.application.checks.evidence import moved_times
from jepsen_like.application.inputs.feeder import Feeder
from jepsen_like.application.inputs.settings import MAX_RECORDS
from jepsen_like.application.kinds import Severity
from jepsen_like.application.libraries import frameworks_in_logs
from jepsen_like.application.logs import Logs
from jepsen_like.application.observations import End, FaultSpan, Observations, Process
from jepsen_like.application.processes.command import Command
from jepsen_like.application.processes.environment import BOOTSTRAP_VARIABLE
from jepsen_like.application.processes.instances import Instances
from jepsen_like.application.processes.launcher import Launcher
from jepsen_like.application.reports.ci_reports import report_json, report_junit
from jepsen_like.application.reports.html_report import report_page
from jepsen_like.application.reports.report import Report
from jepsen_like.application.reports.text_report import report_text
from jepsen_like.application.running import plan as default_plan
from jepsen_like.application.running import readiness
from jepsen_like.application.running.fault_schedule import FaultSchedule
from jepsen_like.application.running.instance_faults import InstanceFaults
from jepsen_like.application.running.listeners import Listeners, add_listeners
from jepsen_like.application.running.output import OutputReader
from jepsen_like.application.running.sessions import expire, sessions_of, transactional_ids_of
from jepsen_like.application.settings import Application
from jepsen_like.application.thresholds import SETTLE_S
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
from raftkafka.cluster.advertising import ALL_INTERFACES
from raftkafka.cluster.faults.command import failover_s
from raftkafka.cluster.faults.plans import Step
from raftkafka.cluster.layout import ClusterError
from raftkafka.cluster.nodes import Nodes
from raftkafka.cluster.waiting import poll_until
from raftkafka.faults.kinds import Runtime
from raftkafka.operating_system import raise_open_file_limit
from raftkafka.testing import topics

FIRST_REQUEST_TIMEOUT_S = 120.0
"""The command may have to compile the application first."""
FIRST_RECORDS_TIMEOUT_S = 40.0
STEADY_TIMEOUT_S = 10.0
"""How long the faults wait for the other clients after the first one has moved records."""
WARM_UP_S = 1.5
INSTANCE_FAULTS_S = 40.0
"""The usual duration of the default faults of instances."""
COMMAND_TIMEOUT_S = 300.0
_POLL_S = 0.25
_CANNOT_EXECUTE = (126, 127)
"""The shell's exit codes for a command that is not executable, or not found."""


def run_application(application: Application, options: Options) -> tuple[Report, Path]:
    """Executes a run, and returns its report and the report's directory. Raises `ChaosError` if it cannot be completed."""
    raise_open_file_limit()
    plan = checked_plan(options, range(1, options.node_count + 1), Runtime.APPLICATION)
    for step in plan:
        if step.fault.kind.endswith("-instance") and step.fault.target != "any" and int(step.fault.target[1:]) > application.instances:
            raise InvalidOptions(f"{str(step.fault)!r}: there is no such instance, because --instances is {application.instances}.")
    scratch = Path(tempfile.mkdtemp(prefix="raftkafka-chaos-"))
    with Reaper(scratch) as reaper, ProgressLine() as line, interrupts():
        cluster, listeners = _make_cluster(application, options, scratch)
        cluster.on_launch = reaper.watch
        run = _Run(application, options, cluster=cluster, listeners=listeners, reaper=reaper, scratch=scratch, line=line)
        try:
            run.execute(plan if application.has_own_faults else None)
        finally:
            if (failure := run.launcher.tear_down()) is not None:
                line.say(f"Warning: the --teardown command {printable(failure)}")
            cluster.close()
            keep_logs(cluster, run.directory, {})
        line.say("Analyzing what the brokers observed.\n")
        criteria = Criteria(
            max_outage_s=options.max_outage_s,
            fail_on=Severity.WARNING if application.fails_on_warnings else Severity.ERROR,
            needs_faults=bool(plan),
            allowed=application.allowed,
            output=application.output,
            usual_replicas=int(cluster.layout.settings.get("default.replication.factor", options.node_count)),
        )
        verdict = analyze(run.observations(), run.ending, criteria)
    files = [*sorted(path.name for path in run.directory.iterdir()), "report.txt", "report.json", "junit.xml"]
    report = Report(
        verdict=verdict,
        version=version_of(cluster),
        facts=run.facts(),
        command=options.command,
        seed=options.seed,
        files=files,
        was_interrupted=run.was_interrupted,
    )
    renderers = {"report.txt": report_text, "report.html": report_page, "report.json": report_json, "junit.xml": report_junit}
    for name, render in renderers.items():
        write_atomically(run.directory / name, render(report))
    return report, run.directory


def _make_cluster(application: Application, options: Options, scratch: Path) -> tuple[Nodes, Listeners]:
    """An application's topics are created on first use, and survive the loss of one node."""
    if CAPTURE_DIR_KEY in options.settings:
        raise InvalidOptions(f"--run sets {CAPTURE_DIR_KEY} itself.")
    (scratch / "captures").mkdir()
    settings = {
        **({} if options.like_kafka else {"broker.session.timeout.ms": str(default_plan.SESSION_TIMEOUT_MS)}),
        "num.partitions": "3",
        "min.insync.replicas": str(min(3, options.node_count) // 2 + 1),
        "offsets.topic.num.partitions": "4",
        "transaction.state.log.num.partitions": "4",
        **options.settings,
        CAPTURE_DIR_KEY: str(scratch / "captures"),
    }
    try:
        cluster = make_cluster(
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
    try:
        return cluster, add_listeners(
            cluster, application.instances, advertised_host=application.advertised_host, first_port=application.first_port
        )
    except ClusterError as error:
        cluster.close()
        raise InvalidOptions(str(error)) from None


class _Run:
    """The steps between starting and stopping the cluster."""

    def __init__(
        self,
        application: Application,
        options: Options,
        *,
        cluster: Nodes,
        listeners: Listeners,
        reaper: Reaper,
        scratch: Path,
        line: ProgressLine,
    ) -> None:
        self.directory = report_directory(options)
        self.ending = Ending()
        self.was_interrupted = False
        self._application = application
        self._options = options
        self._cluster = cluster
        self._listeners = listeners
        self._scratch = scratch
        self._line = line
        output = application.output
        self._live = LiveCaptures(scratch / "captures", listeners.instances, kept_topic=output.topic if output else None)
        self.launcher = Launcher(
            application,
            own_bootstrap=cluster.bootstrap,
            bootstrap=listeners.bootstrap,
            scratch=scratch,
            logs=self.directory,
            watch=reaper.watch,
        )
        self._instances = Instances(self.launcher, self._release)
        self._feeder: Feeder | None = None
        self._output: OutputReader | None = None
        if application.input is not None:
            expected_s = options.time_s + (INSTANCE_FAULTS_S if application.may_crash and not application.has_own_faults else 0)
            self._feeder = Feeder(application.input, bootstrap=cluster.bootstrap, start_command=self._start_input_command)
            early = int(len(application.input.records) * 0.9) or None
            self._feeder.set_pace(application.input.records_per_s or (early / expected_s if early else 40.0), limit=early)
            if output is not None:
                self._output = OutputReader(application.input, output, self._feeder.ledger, self._start_output_command, scratch / "output")
        self._is_verified = False
        self._faults: list[FaultSpan] = []
        self._skipped: list[str] = []
        self._start_s = self._healed_s = self._end_s = self._stopped_s = math.inf
        self._output_grew_s = -math.inf

    def execute(self, plan: Sequence[Step] | None) -> None:
        """Runs the application under the plan, or under the default faults, and then the user's commands."""
        self._line.say(f"Report: {self.directory}\nStarting {self._options.node_count} nodes of {version_of(self._cluster)}.")
        if self._listeners.bound_host in ALL_INTERFACES:
            self._line.say(
                f"The nodes listen on all interfaces, because {self._application.advertised_host} is no address of this machine."
            )
        start_nodes(self._cluster, self.directory)
        self._create_topics()
        if (failure := self.launcher.set_up()) is not None:
            raise ChaosError(f"the --setup command {failure}")
        if self._output is not None and (stale := self._output.stale_id()) is not None:
            raise ChaosError(f"the output command already prints the id {stale}, which could hide a loss. Delete old results with --setup.")
        self._start_s = time.time()
        try:
            for number, bootstrap in self._listeners.bootstrap.items():
                name = f"instance {number}" if self._application.instances > 1 else "the application"
                self._line.say(f"Starting {name} with {BOOTSTRAP_VARIABLE}={bootstrap}.")
            self._instances.start(self._application.instances)
            try:
                if self._wait_until_working():
                    self._inject_faults(plan)
                    self._catch_up()
            except KeyboardInterrupt:
                self.was_interrupted = True
                self._doubt(f"The run was interrupted after {time.time() - self._start_s:.0f} s.")
            self._stop()
        finally:
            self._instances.close()
            if self._feeder is not None:
                self._feeder.close()
        try:
            self._check_results()
        except KeyboardInterrupt:
            self.was_interrupted = True
            self._doubt("The run was interrupted before it had checked the results.")

    def observations(self) -> Observations:
        del self._live  # The live observations would double the memory in use.
        seen = read_captures(self._scratch / "captures", self._listeners.instances, until_s=self._stopped_s)
        seen.logged_frameworks = frameworks_in_logs(self.directory.glob("application*.log"))
        return self._completed(seen)

    def facts(self) -> dict[str, str]:
        """Returns what the reports say about the run."""
        application, options, last = self._application, self._options, self._instances.processes[-1]
        exited = f"it exited with code {last.exit_code}" if last.end is End.EXITED else "it was stopped with SIGTERM"
        settings = [*(["like Kafka"] if options.like_kafka else []), *(f"{key}={value}" for key, value in options.settings.items())]
        facts = {
            "command": application.command + (f" ({application.instances} instances)" if application.instances > 1 else ""),
            "time": f"{self._end_s - self._start_s:.1f} s, until {exited}",
            "cluster": ", ".join([f"{options.node_count} nodes", f"seed {options.seed}", *settings]),
        }
        if (source := application.input) is not None:
            extras = {", with a poison record": source.poison is not None, ", with duplicates": source.has_duplicates}
            facts["input"] = f"topic {source.topic}{''.join(text for text, applies in extras.items() if applies)}"
        if (output := application.output) is not None:
            facts["output"] = output.command or f"topic {output.topic}"
        if application.verify is not None:
            outcome = "failed" if self.ending.verify_failure else "passed" if self._is_verified else "was not completed"
            facts["verify"] = f"{application.verify} ({outcome})"
        return facts

    # --- processes

    def _start_input_command(self, text: str, stdin: int, stdout: int) -> Command:
        return self.launcher.start(text, log_name="input.log", stdin=stdin, stdout=stdout)

    def _start_output_command(self, text: str, stdout: Path) -> Command:
        return self.launcher.start(text, log_name="output.log", stdout=stdout)

    def _release(self, process: Process) -> None:
        """A static member of a classic group keeps its place for its successor."""
        with self._live.now() as seen:
            sessions = {key: each for key, each in sessions_of(seen, process).items() if not each.is_static}
            transactional_ids = transactional_ids_of(seen, process)
        expire(self._cluster, sessions, transactional_ids)

    def _create_topics(self) -> None:
        application = self._application
        named = [*(each.topic for each in (application.input, application.output) if each is not None), *application.topics]
        try:
            for name in dict.fromkeys(filter(None, named)):
                trio.run(functools.partial(topics.create, self._cluster.layout, name, partitions=-1, replicas=-1, config={}))
        except ClusterError as error:
            raise ChaosError(str(error)) from None

    # --- waiting

    def _doubt(self, *texts: str) -> None:
        self.ending = attrs.evolve(self.ending, doubts=[*self.ending.doubts, *texts])

    def _completed(self, seen: Observations) -> Observations:
        """Adds what the brokers do not know."""
        seen.start_s, seen.healed_s, seen.end_s = self._start_s, self._healed_s, self._end_s
        seen.faults, seen.skipped_faults, seen.processes = self._faults, self._skipped, self._instances.processes
        seen.output_grew_s = self._output_grew_s
        return seen

    def _wait(self, timeout_s: float, is_done: Callable[[], bool] = lambda: False) -> bool:
        """Waits for a timeout or a condition. Returns false as soon as the application has ended, or the brokers cannot be followed."""
        deadline_s = time.monotonic() + timeout_s
        while self._end_s == math.inf and self._instances.poll() and not self._observe(lambda seen: bool(seen.gaps)):
            if time.monotonic() >= deadline_s or is_done():
                return True
            time.sleep(_POLL_S)
        self._end_s = min(self._end_s, time.time())
        return False

    def _observe(self, condition: Callable[[Observations], bool], doing: str = "") -> bool:
        if doing:
            self._line.show(time.time() - self._start_s, f"{time.time() - self._start_s:8.1f} s  {printable(doing)}")
        with self._live.now() as seen:
            return condition(self._completed(seen))

    def _wait_until_working(self) -> bool:
        """Waits until the application moves records, because earlier faults would test nothing. Returns whether it does."""

        def has_begun() -> bool:
            return self._observe(readiness.has_begun, "waiting for the application to produce or fetch")

        def has_moved() -> bool:
            if not self._observe(lambda seen: bool(moved_times(seen)), "waiting for the application's first records and output"):
                return False
            if self._output is None:
                return True
            self._output.refresh()
            return self._observe(lambda seen: self._output is not None and bool(self._output.ids(seen, Logs(seen))))

        is_running = self._wait(FIRST_REQUEST_TIMEOUT_S, has_begun)
        for process in self._instances.processes:
            if process.exit_code in _CANNOT_EXECUTE and not has_begun():
                raise InvalidOptions(f"the --run command could not be started: {printable(process.last_output)}")
        if not (is_running and has_begun()):
            return False
        if self._feeder is not None:
            self._feeder.start()
        if not (self._wait(FIRST_RECORDS_TIMEOUT_S, has_moved) and has_moved()):
            return False
        instances, may_crash = self._application.instances, self._application.may_crash
        return self._wait(
            STEADY_TIMEOUT_S, lambda: self._observe(lambda seen: readiness.is_steady(seen, instances, needs_commits=may_crash))
        )

    def _inject_faults(self, plan: Sequence[Step] | None) -> None:
        """Injects faults until the time is over or the application has ended, and then heals the cluster."""
        if plan is None and not self._wait(WARM_UP_S):
            return
        application = self._application
        self._instances.restarts_failures = application.may_crash or any(name == kinds.CRASHED.name for name, _ in application.allowed)
        if self._feeder is not None:
            self._feeder.begin_bad_input()
        schedule = FaultSchedule(self._cluster, InstanceFaults(self._instances, self._live).actions, self._line, start_s=self._start_s)
        try:
            if plan is None:
                self._inject_default_faults(schedule)
            else:
                self._follow(schedule, plan, time_s=self._options.time_s, completes=self._options.min_after_plan_s is not None)
        finally:
            self._heal(schedule)

    def _inject_default_faults(self, schedule: FaultSchedule) -> None:
        """The instances come first, because a restart would revive a client that a fault of the brokers has stopped.

        The first faults are completed however long they take, so that a slow machine does not weaken the test.
        """
        seed, longer_s = self._options.seed, failover_s(self._cluster.layout)
        with self._live.now() as seen:
            crashes = default_plan.instance_faults(seen, seed=seed) if self._application.may_crash else ()
        if not self._follow(schedule, crashes):
            return
        until_s = time.monotonic() + self._options.time_s
        with self._live.now() as seen:
            first = default_plan.first_faults(seen, seed=seed, failover_s=longer_s)
        if not self._follow(schedule, first):
            return
        with self._live.now() as seen:
            further = default_plan.further_faults(seen, seed=seed, time_s=until_s - time.monotonic(), failover_s=longer_s)
        self._follow(schedule, further, time_s=until_s - time.monotonic(), completes=False)

    def _follow(self, schedule: FaultSchedule, plan: Sequence[Step], *, time_s: float = 0.0, completes: bool = True) -> bool:
        """Follows a plan for `time_s`, and to its end if it `completes`. Returns whether the application still runs."""
        until_s = time.monotonic() + time_s
        schedule.begin(plan)
        return self._wait(math.inf, lambda: (schedule.is_complete() or not completes) and time.monotonic() >= until_s)

    def _heal(self, schedule: FaultSchedule) -> None:
        def is_healthy() -> bool:
            self._wait(0)  # notes when the application exits
            return self._cluster.is_healthy()

        self._line.say("Ending all faults, and waiting until every replica is in sync.")
        try:
            schedule.heal()
            if poll_until(is_healthy, timeout_s=HEALTHY_TIMEOUT_S, interval_s=0.1):
                self._healed_s = time.time()
            else:
                self._doubt(f"The cluster did not recover within {HEALTHY_TIMEOUT_S:.0f} s of the last fault.")
        finally:
            self._doubt(*schedule.crashes)
            self._faults, self._skipped = schedule.spans(), schedule.skipped
            schedule.save(self.directory)

    def _catch_up(self) -> None:
        feeder, output = self._feeder, self._output
        if feeder is not None:
            feeder.feed_the_rest()
            if feeder.is_exhausted:
                self._doubt(f"The input reached its limit of {MAX_RECORDS:,} records before the faults had ended. Lower --input-rate.")
        if self.ending.doubts or not self._wait(SETTLE_S):
            return
        if feeder is not None:
            feeder.finish()
            if self._wait(math.inf, lambda: feeder.is_done) and feeder.error is not None:
                self._doubt(f"The run could not feed its input: {feeder.error}.")
        catch_up = readiness.CatchUp(output.missing_ids if output else None)

        def is_over() -> bool:
            if output is not None:
                output.refresh()
            return self._observe(catch_up.is_over, f"catching up; {catch_up.state}" if catch_up.state else "")

        self._wait(self._application.catch_up_s, is_over)
        self._output_grew_s = catch_up.output_grew_s

    def _stop(self) -> None:
        is_running = self._instances.poll()
        self._end_s = min(self._end_s, time.time())
        if self._feeder is not None:
            self._feeder.close()
        self._line.say("Stopping the application with SIGTERM." if is_running else "The application has ended.")
        self._instances.stop()
        self._stopped_s = time.time()

    # --- the user's checks

    def _check_results(self) -> None:
        if self._output is not None and self._feeder is not None and self._feeder.ledger.all():
            pipeline, failure = self._output.final()
            self.ending = attrs.evolve(self.ending, pipeline=pipeline)
            self._doubt(*filter(None, [failure]))
        if self._application.verify is not None and not self.ending.doubts:
            self._line.say("Running the --verify command.")
            command = self.launcher.start(self._application.verify, log_name="verify.log", as_application=True)
            failure = command.complete(COMMAND_TIMEOUT_S)
            self._is_verified = failure is None
            self.ending = attrs.evolve(self.ending, verify_failure=f"It {failure}" if failure else "")
