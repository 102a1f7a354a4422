"""One run of `raftkafka chaos --run`.

    start the cluster -> --setup -> start the application -> measure it -> faults -> heal -> catch up -> read the output
    -> stop the application -> verify -> --teardown -> analyze -> report

Invariants
- However the run ends, it stops the nodes and the application's processes, and deletes the capture files, which hold the user's records.
- A run that has begun leaves a report. The first Ctrl-C or SIGTERM only ends the faults early.
"""

from __future__ import annotations

import contextlib
import math
import tempfile
import time
from collections.abc import Iterator, Sequence
from pathlib import Path

import attrs

from jepsen_like.application import activity, kinds
from jepsen_like.application.analysis import analyze
from jepsen_like.application.capture_files import LiveCaptures, read_captures
from jepsen_like.application.checks.lifecycle import COMPOSE_CANCELLED, SURVIVOR_ADVICE
from jepsen_like.application.checks.rejections import UsualRejections, accepting_since_s
from jepsen_like.application.coverage import shortcut_texts
from jepsen_like.application.diagnosis.broker_access import BrokerAccess
from jepsen_like.application.faults.agenda import Agenda
from jepsen_like.application.faults.claims import Claims
from jepsen_like.application.faults.default_faults import DefaultFaults, expected_duration_s
from jepsen_like.application.faults.holds import Holds
from jepsen_like.application.faults.instance_faults import InstanceFaults
from jepsen_like.application.faults.loads import Loads
from jepsen_like.application.faults.plan_trials import has_trials, trials_of_plan
from jepsen_like.application.faults.recovery import RecoveryWait
from jepsen_like.application.faults.schedule import FaultSchedule
from jepsen_like.application.faults.sessions import remove_members
from jepsen_like.application.faults.trial_runner import TrialRunner
from jepsen_like.application.inputs.feeder import Feeder
from jepsen_like.application.inputs.settings import MAX_RECORDS
from jepsen_like.application.kinds import Severity
from jepsen_like.application.libraries import frameworks_in_logs, wrapper_of
from jepsen_like.application.live.flow import Flow
from jepsen_like.application.live.watch import ApplicationEnded, Watch
from jepsen_like.application.measurements import Measurements
from jepsen_like.application.measuring.baseline import NO_REQUEST_TEXT, Baseline
from jepsen_like.application.observations import End, Observations, Process
from jepsen_like.application.processes.command import CANNOT_EXECUTE
from jepsen_like.application.processes.environment import BOOTSTRAP_VARIABLE
from jepsen_like.application.processes.instances import Instances
from jepsen_like.application.processes.launcher import Launcher
from jepsen_like.application.reports.facts import facts_of
from jepsen_like.application.reports.files import write_reports
from jepsen_like.application.reports.report import Report
from jepsen_like.application.running.brokers import configure_cluster, create_topics
from jepsen_like.application.running.catch_up import CatchUp
from jepsen_like.application.running.fail_fast import FailedFast, FailFast
from jepsen_like.application.running.survivors import mark_survivors
from jepsen_like.application.running.suspicions import Suspicions
from jepsen_like.application.running.verify import run_verify
from jepsen_like.application.settings import Application
from jepsen_like.application.setup_problems import SetupFailed, Symptom
from jepsen_like.application.short_plans import Faults, faults_before, planned_faults, write_short_plan
from jepsen_like.application.thresholds import SETTLE_S
from jepsen_like.application.verdict import Criteria, Ending, Omission, Reason
from jepsen_like.chaos.options import ChaosError, InvalidOptions, Options, checked_plan
from jepsen_like.chaos.reaper import Reaper
from jepsen_like.chaos.reporting.progress import ProgressLine
from jepsen_like.chaos.steps import HEALTHY_TIMEOUT_S, interrupts, keep_logs, report_directory, start_nodes
from jepsen_like.chaos.systems import version_of
from raftkafka.base.printable import printable
from raftkafka.cluster.faults.plans import Step
from raftkafka.cluster.layout import ClusterError
from raftkafka.cluster.network.advertising import ALL_INTERFACES
from raftkafka.cluster.waiting import poll_until
from raftkafka.faults.kinds import KINDS, Runtime
from raftkafka.operating_system import raise_open_file_limit


@attrs.frozen(kw_only=True)
class Job:
    """What one of several parallel jobs gets from the command that has started them."""

    directory: Path
    """The directory for its report."""
    claims: Claims
    began_s: float
    """The Unix time from which the budget counts."""
    line: ProgressLine


def run_application(application: Application, options: Options, *, is_quiet: bool = False, job: Job | None = None) -> tuple[Report, Path]:
    """Executes a run, and returns its report and the report's directory. Raises `InvalidOptions`."""
    raise_open_file_limit()
    plan = checked_own_faults(application, options)
    application = attrs.evolve(application, racks=application.racks[: options.node_count])  # No instance gets a rack without a node.
    scratch = Path(tempfile.mkdtemp(prefix="raftkafka-chaos-"))
    with Reaper(scratch) as reaper, job.line if job else ProgressLine(is_quiet=is_quiet) as line, interrupts():
        run = _Run(application, options, plan, reaper=reaper, scratch=scratch, line=line, job=job)
        run.execute()
        line.say("Analyzing what the brokers observed.\n")
        try:
            seen = run.observations()
            verdict = analyze(seen, run.ending, run.criteria)
        except KeyboardInterrupt:  # The work is done, so only a second signal keeps it from being reported.
            run.was_interrupted = True
            seen = run.observations()
            verdict = analyze(seen, run.ending, run.criteria)
        facts = facts_of(application, options, seen, run.ending)
    report = Report(
        verdict=verdict,
        version=version_of(run.cluster),
        facts=facts,
        command=options.command,
        seed=options.seed,
        shard=application.selection.shard,
        was_interrupted=run.was_interrupted,
        shortcuts=run.shortcuts(),
        wrapper=wrapper_of(application.command, run.directory.glob("application*.log")),
        all_faults=run.faults,
        short_plans=[
            write_short_plan(application, run.directory, number, error, faults_before(error, run.faults))
            for number, error in enumerate(verdict.errors, 1)
        ],
    )
    report = write_reports(report, run.directory)
    if verdict.setup_problem is not None and verdict.setup_problem.symptom is Symptom.NOT_STARTED:
        raise InvalidOptions(printable(verdict.setup_problem.text))
    return report, run.directory


def checked_own_faults(application: Application, options: Options) -> Sequence[Step]:
    """Returns the user's own faults. Raises `InvalidOptions`."""
    plan = checked_plan(options, range(1, options.node_count + 1), Runtime.APPLICATION)
    for step in plan:
        names_instance = KINDS[step.fault.kind].only is Runtime.APPLICATION and step.fault.target != "any"
        if names_instance and int(step.fault.target.removeprefix("i")) > application.instances:
            raise InvalidOptions(f"{str(step.fault)!r}: there is no such instance, because --instances is {application.instances}.")
    selection = application.selection
    selects_trials = bool(selection.only or selection.skip or selection.shard) or selection.job_count > 1 or selection.budget_s < math.inf
    if selects_trials and application.has_own_faults and not has_trials(plan):
        raise InvalidOptions("--only, --skip, --budget, --jobs and --shard need trials: the default faults, or a plan with trial lines.")
    if selection.is_thorough and application.has_own_faults:
        raise InvalidOptions("--thorough extends the default faults, so it cannot be combined with --faults, --scenario or --plan.")
    return plan if application.has_own_faults else ()


class _Run:
    """The steps between starting and stopping the cluster. What goes wrong in them is noted in `ending`."""

    def __init__(
        self,
        application: Application,
        options: Options,
        plan: Sequence[Step],
        *,
        reaper: Reaper,
        scratch: Path,
        line: ProgressLine,
        job: Job | None,
    ) -> None:
        self._application = application
        self._options = options
        self._plan = plan
        self._scratch = scratch
        self._captures = scratch / "captures"
        self._captures.mkdir()
        self._claims = job.claims if job else Claims(scratch)
        self._deadline_s = (job.began_s if job else time.time()) + application.selection.budget_s
        self.cluster, self._listeners = configure_cluster(application, options, scratch=scratch, captures=self._captures)
        self.cluster.on_launch = reaper.watch
        self.directory = job.directory if job else report_directory(options)
        self.ending = Ending()
        self.was_interrupted = False
        self.faults: Faults = ()
        self.criteria = Criteria(
            max_outage_s=options.max_outage_s,
            fail_on=Severity.WARNING if application.fails_on_warnings else Severity.ERROR,
            # One of several clusters may get no trial that lands. The merged report requires that of them together.
            needs_faults=(bool(plan) or not application.has_own_faults) and application.selection.cluster_count == 1,
            allowed=application.allowed,
            input_topic=application.input.topic if application.input else None,
            outputs=application.outputs,
            broker_access=BrokerAccess(
                ports=self._listeners.ports, advertised_host=application.advertised_host, engine=application.container_engine
            ),
            usual_replicas=int(self.cluster.layout.settings.get("default.replication.factor", options.node_count)),
        )
        self._stopped_s = math.inf
        self._usual_rejections: UsualRejections | None = None
        self._early_end: FailedFast | None = None

        self._launcher = Launcher(
            application,
            own_bootstrap=self.cluster.bootstrap,
            bootstrap=self._listeners.bootstrap,
            scratch=scratch,
            logs=self.directory,
            watch=reaper.watch,
        )
        self._instances = Instances(self._launcher, self._release)
        output_topics = application.outputs.topics if application.outputs else ()
        self._watch = Watch(LiveCaptures(self._captures, self._listeners.instances, kept_topics=output_topics), self._instances, line)
        self._flow: Flow | None = None
        if application.input is not None:
            self._flow = Flow(
                application.input,
                application.outputs,
                launcher=self._launcher,
                watch=self._watch,
                bootstrap=self.cluster.bootstrap,
                scratch=scratch,
                faults_s=expected_duration_s(application, options, Measurements()),
            )

    def execute(self) -> None:
        """Runs the application under the user's plan or the default faults, and leaves nothing running."""
        with self._noting_problems(), contextlib.ExitStack() as cleanup:
            cleanup.callback(keep_logs, self.cluster, self.directory, {})
            cleanup.callback(self.cluster.close)
            cleanup.callback(self._tear_down)
            cleanup.callback(self._instances.close)
            if self._flow is not None:
                cleanup.callback(self._flow.close)

            with self._noting_problems():
                self._prepare()
                self._start_application()
                self._measure()
                self._inject_faults()
                self._catch_up()
            self._watch.end()
            if self._instances.all:
                with self._noting_problems():
                    self._finish()

    def observations(self) -> Observations:
        """Returns everything that is known about the run, which must have ended."""
        self._watch.forget_captures()
        seen = read_captures(self._captures, self._listeners.instances, until_s=self._stopped_s)
        seen.logged_frameworks = frameworks_in_logs(self.directory.glob("application*.log"))
        return self._watch.completed(seen)

    def shortcuts(self) -> list[str]:
        """Returns the ways in which this run was faster than a cluster with Apache Kafka's defaults."""
        return list(shortcut_texts(has_removed_members=self._watch.course.has_removed_members, is_like_kafka=self._options.like_kafka))

    @contextlib.contextmanager
    def _noting_problems(self) -> Iterator[None]:
        """Ends the block early if a step cannot be completed, and notes the reason for the report."""
        try:
            yield
        except ApplicationEnded:
            pass  # The checks judge how it has ended.
        except SetupFailed as failure:
            self.ending.setup_problem = failure.problem.with_log_from(self.directory)
        except (ChaosError, ClusterError) as error:
            self.ending.omit(Reason.CUT_SHORT, f"The run could not be completed: {error}")
        except KeyboardInterrupt:
            self.was_interrupted = True
            self.ending.omit(Reason.CUT_SHORT, f"The run was interrupted after {time.time() - self._watch.course.start_s:.0f} s.")

    # --- before the faults

    def _prepare(self) -> None:
        """Starts the cluster, and runs the user's `--setup`."""
        say = self._watch.say
        say(f"Report: {self.directory}")
        say(f"Starting {self._options.node_count} nodes of {version_of(self.cluster)}.")
        if self._listeners.bound_host in ALL_INTERFACES:
            say(f"The nodes listen on all interfaces, because {self._application.advertised_host} is no address of this machine.")
        start_nodes(self.cluster, self.directory)
        create_topics(self.cluster, self._application)
        if self._application.setup is not None:
            say("Running the --setup command.")
        if (failure := self._launcher.set_up()) is not None:
            raise SetupFailed(Symptom.SETUP_FAILED, f"The --setup command {failure}", log_name="setup.log")
        if self._flow is not None and (stale_id := self._flow.stale_id()) is not None:
            raise SetupFailed(Symptom.STALE_OUTPUT, f"The output command already prints the id {stale_id}.", log_name="output.log")

    def _start_application(self) -> None:
        for number, bootstrap in self._listeners.bootstrap.items():
            self._watch.say(f"Starting {self._name_of(number)} with {BOOTSTRAP_VARIABLE}={bootstrap}.")
        self._watch.course.start_s = time.time()
        self._instances.start(self._application.instances)

    def _measure(self) -> None:
        """Measures the application without faults. Raises `SetupFailed` if it fails already, unless it has simply finished its work."""
        try:
            measured = Baseline(self._application, self._watch, self._flow).measure()
        except ApplicationEnded:
            self._require_clean_exit()
            raise
        self._watch.course.measured = measured
        self._watch.say(f"Without faults, the application {measured}.")
        if self._flow is not None and self._flow.outputs is not None:
            self._watch.say(f"The run expects that {self._flow.expectation}.")

    def _require_clean_exit(self) -> None:
        """Raises `SetupFailed` unless the application has worked, and then exited with code 0."""
        with self._watch.now() as seen:
            has_begun = activity.has_begun(seen)
        for process in self._instances.processes:
            log_name = self._launcher.log_name(process.instance)
            if process.exit_code in CANNOT_EXECUTE and not has_begun:
                raise SetupFailed(Symptom.NOT_STARTED, f"the --run command could not be started: {process.last_output}", log_name=log_name)
            if process.end is End.EXITED and process.exit_code:
                text = f"Before any fault, {self._name_of(process.instance)} exited with code {process.exit_code}."
                raise SetupFailed(Symptom.EXITED, text, log_name=log_name)
        if not has_begun:
            raise SetupFailed(Symptom.NO_REQUEST, f"{NO_REQUEST_TEXT} The application has exited with code 0.")

    # --- the faults

    def _inject_faults(self) -> None:
        """Injects the faults, and heals the cluster however they end."""
        application = self._application
        allows_crashes = any(each.finding == kinds.CRASHED.name and each.client_id is None for each in application.allowed)
        self._instances.restarts_failures = application.may_crash or allows_crashes
        if self._flow is not None:
            measured = self._watch.course.measured
            faults_s = expected_duration_s(application, self._options, measured)
            self._flow.pacer.begin_faults(usual_delay_s=measured.output_delay_s or 0.0, faults_s=faults_s)
            self._flow.feeder.begin_bad_input()
        instance_faults = InstanceFaults(self._instances, self._watch, self._flow, max_outage_s=self.criteria.max_outage_s)
        schedule = FaultSchedule(self.cluster, instance_faults.actions, self._watch)
        suspicions = Suspicions(self._watch, self._flow, schedule, self.criteria)
        self._watch.on_poll.append(suspicions.look_if_due)
        try:
            self._follow(schedule, FailFast(application, self._watch, schedule, suspicions) if application.fails_fast else None)
        except FailedFast as early_end:
            self._early_end = early_end
            self.ending.has_failed_fast = True
            if not self.ending.trials:
                self.ending.omit(Reason.OPTIONAL, "The remaining faults, because --fail-fast has ended the run.")
        finally:
            self._watch.on_poll.remove(suspicions.look_if_due)
            self.ending.omit(Reason.UNMET, *instance_faults.control_failures)
            self._heal(schedule)

    def _follow(self, schedule: FaultSchedule, fail_fast: FailFast | None) -> None:
        """Injects the faults of a plain plan at their times, and any others as trials."""
        options = self._options
        recovery = RecoveryWait(self._watch, self._flow)
        self._usual_rejections = recovery.usual_rejections
        if self._application.has_own_faults and not has_trials(self._plan):
            schedule.follow(self._plan, time_s=options.time_s, completes=options.min_after_plan_s is not None, between=fail_fast)
            return
        loads = Loads(self._watch, self._flow)
        runner = TrialRunner(
            self._instances,
            Holds(self.cluster, schedule=schedule, watch=self._watch, loads=loads),
            application=self._application,
            criteria=self.criteria,
            schedule=schedule,
            watch=self._watch,
            recovery=recovery,
            loads=loads,
            ending=self.ending,
        )
        agenda = Agenda(
            self._application,
            runner,
            watch=self._watch,
            ending=self.ending,
            claims=self._claims,
            deadline_s=self._deadline_s,
            note=schedule.note,
            check_suspicions=fail_fast.run if fail_fast else None,
        )
        with agenda.reporting():
            try:
                self._run_trials(agenda)
            except FailedFast:
                self._claims.stop()
                raise

    def _run_trials(self, agenda: Agenda) -> None:
        if not self._application.has_own_faults:
            DefaultFaults(
                self._application, self._options, self.cluster, agenda, watch=self._watch, flow=self._flow, ending=self.ending
            ).run()
            return
        with self._watch.now() as seen:
            trials = agenda.add(trials_of_plan(self._plan, seen))
        agenda.announce()
        for trial in trials:
            agenda.run(trial)

    def _heal(self, schedule: FaultSchedule) -> None:
        def poll_health() -> bool:
            self._watch.poll()  # notes when the application exits
            return self.cluster.is_healthy()

        self._watch.say("Ending all faults, and waiting until every replica is in sync.")
        try:
            schedule.heal()
            if poll_until(poll_health, timeout_s=HEALTHY_TIMEOUT_S, interval_s=0.1):
                self._watch.course.healed_s = self._early_end.healthy_s if self._early_end else time.time()
            else:
                self.ending.omit(Reason.CUT_SHORT, f"The cluster did not recover within {HEALTHY_TIMEOUT_S:.0f} s of the last fault.")
        finally:
            self.ending.omit(Reason.CUT_SHORT, *schedule.crashes)
            schedule.save(self.directory)
            self.faults = planned_faults(schedule.records, schedule.attempts)

    def _release(self, process: Process) -> None:
        remove_members(self.cluster, self._watch, process)

    # --- after the faults

    def _catch_up(self) -> None:
        """Lets the application work on the healed cluster, ends the input, and waits until the application has processed it."""
        feeder = self._flow.feeder if self._flow else None
        if feeder is not None:
            feeder.feed_the_rest()
            if feeder.is_exhausted:
                text = f"The input reached its limit of {MAX_RECORDS:,} records before the faults had ended. Lower --input-rate."
                self.ending.omit(Reason.CUT_SHORT, text)
        if self.ending.is_cut_short:
            return
        settled_s = self._watch.course.healed_s + SETTLE_S
        self._watch.sleep(settled_s - time.time(), doing="letting the application work on the healed cluster")
        if feeder is not None:
            self._end_input(feeder)
        CatchUp(self._application, self._watch, self._flow, awaited_s=self._early_end.awaited_s if self._early_end else -math.inf).wait()

    def _end_input(self, feeder: Feeder) -> None:
        """Ends the input. A service must first accept the inputs of a command as usual, or one that rejects them would pass."""
        measured = self._watch.course.measured
        timeout_s = self._application.catch_up_s or activity.return_to_work_s(measured)
        if self._usual_rejections is not None and measured.input_per_s:
            timeout_s += self._usual_rejections.window / measured.input_per_s  # The comparison needs that many inputs.
        self._watch.wait(
            lambda: self._why_input_is_rejected(feeder) is None or feeder.is_done,
            timeout_s=timeout_s,
            doing="waiting until the input is accepted on the healed cluster",
        )
        was_accepting = self._why_input_is_rejected(feeder) is None
        feeder.finish()
        self._watch.wait(lambda: feeder.is_done, timeout_s=math.inf, doing="waiting for the last inputs to be accepted")
        if feeder.error is not None:
            self.ending.omit(Reason.CUT_SHORT, f"The run could not feed its input: {feeder.error.removesuffix('.')}.")
        elif not was_accepting and (text := self._why_input_is_rejected(feeder)) is not None:
            # This comes first, because it also explains why the application has done no work.
            self.ending.omissions.insert(0, Omission(Reason.UNMET, f"{text}; see input.log."))

    def _why_input_is_rejected(self, feeder: Feeder) -> str | None:
        if self._usual_rejections is None:
            return None
        healed_s = self._watch.course.healed_s
        inputs = feeder.ledger.since(healed_s)
        if all(fed.accepted_s is None for fed in inputs):
            return "No input was accepted after the last fault. Either the service rejects its input, or the input command hangs"
        if accepting_since_s(inputs, self._usual_rejections, healed_s) == math.inf:
            return "After the last fault, the service still rejected more of its inputs than it did without faults"
        return None

    def _finish(self) -> None:
        """Reads the outputs and runs `--verify`, before or after it has stopped the application."""
        flow = self._flow
        is_running = self._instances.poll()
        if flow is not None:
            flow.feeder.close()
            if flow.outputs is not None:  # A further Ctrl-C must not lose what the run has read so far.
                self.ending.pipeline = flow.pipeline()
            flow.read_before_shutdown()
        if self._application.verifies_while_running and is_running:
            self._verify(as_application=False)

        self._watch.say("Stopping the application with SIGTERM." if is_running else "The application has ended.")
        self._instances.stop()
        self._warn_of_survivors()
        self._stopped_s = time.time()
        self.ending.omit(Reason.UNMET, *self._instances.problems)

        if flow is not None and flow.outputs is not None:
            self._read_outputs_after_shutdown(flow)
        if not self._application.verifies_while_running:
            self._verify(as_application=True)

    def _warn_of_survivors(self) -> None:
        """Says which instances have outlived their commands, or may have."""
        mark_survivors(self._watch, [instance.process for instance in self._instances.all])
        engine = self._application.container_engine if self._application.controls.are_signals else None
        for instance in self._instances.all:
            name = self._name_of(instance.number)
            if instance.process.has_survived:
                self._watch.say(f"Warning: {name} still runs, although its command has ended. {SURVIVOR_ADVICE}")
            elif engine is not None and instance.process.exit_code in (None, COMPOSE_CANCELLED):
                self._watch.say(
                    f"Warning: the {engine} command of {name} has ended, but its container may still run. "
                    f"Check that with `{engine} ps`. With --container, the run stops the container itself."
                )

    def _read_outputs_after_shutdown(self, flow: Flow) -> None:
        flow.read_after_shutdown()
        self.ending.pipeline = flow.pipeline()
        for reader in flow.command_readers:
            if reader.failure is not None and self.ending.setup_problem is None:
                self.ending.pipeline = None
                self.ending.omit(Reason.UNMET, f"The output was not checked, because {reader.name} {reader.failure}")

    def _verify(self, *, as_application: bool) -> None:
        text = self._application.verify
        if text is None or self.ending.is_cut_short or self.ending.setup_problem:
            return
        self._watch.say("Running the --verify command.")
        inputs = self._flow.feeder.ledger.all() if self._flow else ()
        failure = run_verify(text, self._launcher, inputs, directory=self._scratch, as_application=as_application)
        self.ending.is_verified = failure is None
        self.ending.verify_failure = f"It {failure}" if failure else ""

    def _tear_down(self) -> None:
        if (failure := self._launcher.tear_down()) is not None:
            self._watch.say(f"Warning: the --teardown command {failure}")

    def _name_of(self, instance: int) -> str:
        return f"instance {instance}" if self._application.instances > 1 else "the application"
