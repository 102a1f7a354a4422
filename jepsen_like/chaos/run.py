"""One chaos run: start a cluster, inject faults under client load, heal, read everything back, and check the history.

    plan -> start cluster -> workers and nemesis for `time_s` -> heal -> wait until healthy -> final reads -> check -> report

A run can also use an existing cluster (`Options.cluster`) with the user's own clients. It then starts no workers unless they are requested,
and reports how long partitions were offline or under-replicated (`availability_monitor`).

Invariants
- Whether the run ends normally, by Ctrl-C or with an error, it stops the processes that it started and saves their logs. Unless it ends
  with an error, it also writes a report. If it is killed, the `reaper` stops those processes.
- The clients run in processes of their own (`load`), so no client can block the run.
- Invalid options, such as an unknown fault or system, raise `InvalidOptions` before anything is started.
- A run in which nothing succeeded, or whose final reads are missing, is never reported as valid.
"""

from __future__ import annotations

import tempfile
import threading
import time
from collections.abc import Mapping, Sequence
from pathlib import Path

import attrs

from jepsen_like.chaos.busy_loops import busy_loops
from jepsen_like.chaos.clients.keys import TOPIC
from jepsen_like.chaos.clients.load import ClientFailed, Load
from jepsen_like.chaos.clients.share_worker import RECORD_LOCK_MS
from jepsen_like.chaos.clients.steady import history_options, record_counts
from jepsen_like.chaos.clients.worker import Consumers, Target
from jepsen_like.chaos.nemesis import Nemesis, save_plan
from jepsen_like.chaos.options import ChaosError, InvalidOptions, Options, checked_plan
from jepsen_like.chaos.reaper import Reaper
from jepsen_like.chaos.recording import Recording
from jepsen_like.chaos.reporting.availability_monitor import AvailabilityMonitor, sampled_outages
from jepsen_like.chaos.reporting.node_events import event_counts, late_fencings, node_events
from jepsen_like.chaos.reporting.progress import ProgressLine
from jepsen_like.chaos.reporting.report import write_report
from jepsen_like.chaos.reporting.verdicts import Report, Verdicts, verdicts_of
from jepsen_like.chaos.steps import HEALTHY_TIMEOUT_S, READY_TIMEOUT_S, interrupts, keep_logs, report_directory, start_nodes
from jepsen_like.chaos.systems import SYSTEMS, adopt, hand_back, make_cluster, version_of
from jepsen_like.checker import check
from jepsen_like.checker.availability import fault_spans
from jepsen_like.checker.operations import index_history
from jepsen_like.checker.outages import outages
from jepsen_like.history import read_history
from raftkafka.base import log_files
from raftkafka.base.atomic_files import write_atomically
from raftkafka.cluster.apache_kafka import KafkaUnavailable
from raftkafka.cluster.faults.plans import Step, faults_named
from raftkafka.cluster.layout import ClusterError
from raftkafka.cluster.nodes import Nodes
from raftkafka.cluster.options.settings import node_settings
from raftkafka.cluster.waiting import poll_until
from raftkafka.operating_system import raise_open_file_limit

_KNOWN_ON_KAFKA = ("duplicate", "group-offset-lost")
_NOT_RECOVERED = "the cluster did not recover."


@attrs.frozen(kw_only=True)
class RunResult:
    """The result of a run."""

    verdicts: Verdicts
    directory: Path
    report: Report

    @property
    def exit_code(self) -> int:
        return self.verdicts.exit_code


def run_chaos(options: Options) -> RunResult:
    """Executes a run. Raises `ChaosError` if the options are invalid or the cluster does not start."""
    raise_open_file_limit()  # the clients and proxies need more than the 256 descriptors that macOS allows by default
    running = _running(options)
    _check_settings(options)
    plan = checked_plan(options, running.node_ids if running is not None else range(1, options.node_count + 1))
    directory = report_directory(options)
    scratch = Path(tempfile.mkdtemp(prefix="raftkafka-chaos-"))
    with ProgressLine() as line:
        with interrupts(), Reaper(scratch) as reaper:
            line.say(f"Report: {directory}")
            cluster = running or _make(options, scratch)
            if running is None:
                cluster.on_launch = reaper.watch
            log_starts = {node.node_id: log_files.end_position(node.log_path) for node in cluster.layout.nodes}
            report = Report(
                options=_options_as_text(options, len(cluster.node_ids)),
                version=version_of(cluster),
                settings={} if options.cluster else dict(cluster.layout.settings),
                seed=options.seed,
                command=options.command,
                has_own_clients=options.workload.has_clients,
                max_outage_s=options.max_outage_s,
            )
            target = _target(options, cluster, directory)
            load = Load(target, options.workload, seed=options.seed, reaper=reaper, log=directory / "clients.log")
            try:
                _prepare(options, cluster, load, directory, line)
                _run_workload(options, plan, cluster, load, directory, report, line)
            except ClientFailed as error:
                raise ChaosError(f"the run could not be completed, because {error}") from None
            finally:
                load.close()
                _close(options, cluster, directory, log_starts, line)
        line.say("Checking the history.")
    return _check_and_report(options, directory, report)


def _running(options: Options) -> Nodes | None:
    """Returns the existing cluster that the options name, if any."""
    if not options.cluster:
        return None
    if options.system != "raftkafka" or options.broken_rules:
        raise InvalidOptions("--name uses a running raftkafka cluster, so it cannot be combined with --system or --break.")
    if options.like_kafka or options.settings:
        raise InvalidOptions("--name changes no config of the running cluster. Give --like-kafka and --set to `raftkafka cluster up`.")
    try:
        return adopt(options.cluster)
    except ClusterError as error:
        raise InvalidOptions(str(error)) from None


def _check_settings(options: Options) -> None:
    try:
        node_settings(options.settings, like_kafka=options.like_kafka)
    except ClusterError as error:
        raise InvalidOptions(str(error)) from None


def _make(options: Options, scratch: Path) -> Nodes:
    try:
        return make_cluster(
            options.system,
            scratch,
            options.node_count,
            broken_rules=options.broken_rules,
            default_settings=options.workload.is_steady,
            like_kafka=options.like_kafka,
            settings=options.settings,
        )
    except KafkaUnavailable as error:
        raise InvalidOptions(str(error)) from None


def _target(options: Options, cluster: Nodes, directory: Path) -> Target:
    return Target(
        client=cluster.client,
        ports={node.node_id: node.port for node in cluster.layout.nodes},
        directory=str(cluster.layout.directory),
        topic=f"chaos-{directory.name}" if options.cluster else TOPIC,
        min_insync_replicas=options.settings.get("min.insync.replicas", ""),
    )


def _prepare(options: Options, cluster: Nodes, load: Load, directory: Path, line: ProgressLine) -> None:
    """Starts the nodes and the client processes, and creates the topics. The run's clock does not run yet."""
    if options.cluster:
        line.say(f"Injecting faults into cluster {options.cluster} of {version_of(cluster)}: {cluster.bootstrap}")
    else:
        line.say(f"Starting {options.node_count} nodes of {version_of(cluster)}.")
        start_nodes(cluster, directory)
    if not poll_until(cluster.is_healthy, timeout_s=READY_TIMEOUT_S, interval_s=0.1):
        raise ChaosError(f"the cluster was not healthy within {READY_TIMEOUT_S:.0f} s; the logs are in {directory}.")
    _require_network_control(cluster)
    load.prepare(warms_up=options.system == "kafka")
    if not poll_until(cluster.is_healthy, timeout_s=READY_TIMEOUT_S, interval_s=0.1):
        raise ChaosError(f"the new topics were not healthy within {READY_TIMEOUT_S:.0f} s; the logs are in {directory}.")


def _run_workload(
    options: Options, plan: Sequence[Step], cluster: Nodes, load: Load, directory: Path, report: Report, line: ProgressLine
) -> None:
    """Runs the workload and the faults, heals, and reads everything back. Ctrl-C skips ahead, so that the report is still written."""
    shares = options.workload.consumers is Consumers.SHARE
    checker_options = {
        "acks": "all",
        "subscribe": options.workload.consumers.subscribe,
        **({"shared": options.workload.keys, "held_ms": RECORD_LOCK_MS} if shares else {}),
        **(history_options(options.workload) if options.workload.is_steady else {}),
        "transactions": False,
        "system": version_of(cluster),
        "nodes": len(cluster.node_ids),
        "faults": options.faults,
        "broken_rules": options.broken_rules,
        "seed": options.seed,
    }
    recording = Recording(directory / "history.jsonl", checker_options)
    stop = threading.Event()
    nemesis = Nemesis(cluster=cluster, plan=plan, elapsed_s=recording.elapsed_s, stop=stop, add_to_history=recording.nemesis)
    monitor = AvailabilityMonitor(cluster=cluster, recording=recording, stop=stop)
    report.unread_reason = "the run was interrupted twice."
    try:
        # The loops end with the load, so that a slow recovery or a slow final read is not mistaken for a loss.
        with busy_loops(options.busy_loops) as loops:
            load.start(recording)
            for thread in (nemesis, *([monitor] if options.cluster else [])):
                thread.start()
            try:
                _watch(options, nemesis, monitor, load, recording, line)
            except KeyboardInterrupt:
                report.notes.append(f"Interrupted after {recording.elapsed_s():.0f} s.")
            stop.set()
            load.stop()
        if options.busy_loops:
            report.notes.append(f"The busy loops used {loops.cpu_s / recording.elapsed_s():.2f} cores.")
        recording.nemesis("heal", {"fault": "heal", "nodes": [], "phase": "begin"})
        _heal(cluster, nemesis, report, line)
        if report.has_own_clients:
            line.say("Reading everything back.")
            report.unread_reason = load.finish(reads_back=report.is_healthy) or (None if report.is_healthy else _NOT_RECOVERED)
        if options.cluster:
            load.delete_topics()
    except KeyboardInterrupt:
        report.notes.append("Interrupted again before everything was read back.")
    finally:
        stop.set()
        load.close()
        report.notes.extend(load.notes)
        if options.system == "raftkafka":
            _note_events(options, cluster, directory, recording, report)
        report.fault_log.extend(nemesis.log)
        save_plan(directory, nemesis.records, start_s=recording.start_epoch_s)
        report.crashes.extend(nemesis.crashes)
        report.samples.extend(monitor.samples)
        recording.close()


def _require_network_control(cluster: Nodes) -> None:
    """Raises `ChaosError` if network faults would have no effect, because the report would then describe faults that never happened."""
    if cluster.network is not None and (unidentified := cluster.network.unidentified()):
        raise ChaosError(
            f"cannot inject network faults: the connections of node {', '.join(map(str, unidentified))} were not found in the process "
            "table. Check that `java` is not a wrapper that starts the JVM as a child process, and that no sandbox hides other processes."
        )


def _watch(
    options: Options,
    nemesis: Nemesis,
    monitor: AvailabilityMonitor,
    load: Load,
    recording: Recording,
    line: ProgressLine,
) -> None:
    """Displays progress until the run's time is over. Raises `ChaosError` if the nemesis or the monitor fails, or `ClientFailed`."""
    progress = recording.progress
    before, before_s = 0, 0.0
    noted, end_s = 0, options.time_s
    while (now_s := recording.elapsed_s()) < end_s:
        time.sleep(min(1.0, max(0.05, end_s - now_s)))
        now_s = recording.elapsed_s()
        acked = progress.acknowledged
        rate = (acked - before) / max(0.001, now_s - before_s)
        before, before_s = acked, now_s
        active_fault = nemesis.active_fault or "no fault"
        clients = (
            f"  acked {acked} ({rate:.0f}/s)  read {progress.read}  failed {progress.failed}  unknown {progress.unknown}"
            f"  longest gap {progress.gap_s(now_s):.1f} s"
        )
        line.show(now_s, f"{now_s:4.0f} of {end_s:.0f} s{clients if load.clients else ''}  | {active_fault}")
        for text in nemesis.log[noted:]:
            line.say(text)
        noted = len(nemesis.log)
        if nemesis.error is not None:
            raise ChaosError(f"the fault injection failed with {nemesis.error!r}") from nemesis.error
        if monitor.error is not None:  # An outage after its last sample would go unnoticed.
            raise ChaosError(f"the availability monitor failed with {monitor.error!r}") from monitor.error
        load.check()
        if options.min_after_plan_s is not None and nemesis.is_alive():
            end_s = max(end_s, now_s + options.min_after_plan_s)


def _note_events(options: Options, cluster: Nodes, directory: Path, recording: Recording, report: Report) -> None:
    """Collects the fencings, elections and session lapses from the nodes' logs."""
    logs = [log_files.read_log(node.log_path).decode(errors="replace") for node in cluster.layout.nodes]
    events = node_events((line for log in logs for line in log.splitlines()), start_epoch_s=recording.start_epoch_s)
    write_atomically(directory / "events.txt", "".join(f"{event}\n" for event in events))
    report.notes.append(event_counts(events))
    if not options.script and not faults_named(options.faults, node_ids=()):
        report.unprovoked_fencings.extend(late_fencings(events))


def _heal(cluster: Nodes, nemesis: Nemesis, report: Report, line: ProgressLine) -> None:
    """Ends every fault, and waits until the cluster is healthy."""
    nemesis.join(HEALTHY_TIMEOUT_S)
    nemesis.heal()
    line.say("All faults have ended. Waiting until every replica is in sync.")
    begin = time.monotonic()
    report.is_healthy = poll_until(cluster.is_healthy, timeout_s=HEALTHY_TIMEOUT_S, interval_s=0.1)
    if report.is_healthy:
        report.notes.append(f"Recovered {time.monotonic() - begin:.1f} s after the last fault ended.")
    else:
        report.notes.append(f"Not recovered {HEALTHY_TIMEOUT_S:.0f} s after the last fault ended: {cluster.view()}")


def _close(options: Options, cluster: Nodes, directory: Path, log_starts: Mapping[int, int], line: ProgressLine) -> None:
    """Kills the nodes of a temporary cluster, or hands an adopted one back, and saves the logs."""
    line.say("Leaving the cluster running." if options.cluster else "Stopping the nodes.")
    try:
        if options.cluster:
            hand_back(cluster)
        else:
            cluster.close()
    except KeyboardInterrupt:
        if options.cluster:
            line.say("Interrupted. Faults may still be active; check the cluster with `raftkafka cluster status`.")
    finally:
        keep_logs(cluster, directory, log_starts)


def _options_as_text(options: Options, node_count: int) -> dict[str, str]:
    clients = {
        "partitions": str(options.workload.partitions),
        "consumers": options.workload.consumers.sentence,
    }
    if options.workload.is_steady:
        clients["consumers"] = "a classic group, a consumer group and a share group"
        clients["steady rate"] = f"{options.workload.steady_records_per_s:g} records/s"
    return {
        "system": f"the cluster {options.cluster}" if options.cluster else SYSTEMS[options.system],
        "time": f"{options.time_s:.0f} s",
        "faults": "from a script" if options.script else options.faults,
        "broken rules": options.broken_rules or "none",
        **({"like Kafka": "yes"} if options.like_kafka else {}),
        **({"set": " ".join(f"{key}={value}" for key, value in options.settings.items())} if options.settings else {}),
        **({"fault every": f"{options.fault_interval_s:g} s"} if options.fault_interval_s else {}),
        **({"overlap": str(options.overlap)} if options.overlap > 1 else {}),
        **({"busy loops": str(options.busy_loops)} if options.busy_loops else {}),
        "seed": str(options.seed),
        "nodes": str(node_count),
        "workers": str(options.workload.workers),
        **({"pipelined": str(options.workload.pipelined_producers)} if options.workload.pipelined_producers else {}),
        "transactional": str(options.workload.transactional_workers),
        **(clients if options.workload.has_clients else {}),
    }


def _check_and_report(options: Options, directory: Path, report: Report) -> RunResult:
    write_atomically(directory / "faults.txt", "".join(f"{line}\n" for line in report.fault_log))
    history = read_history(directory / "history.jsonl")
    verdict = check(history)
    if options.workload.is_steady:
        report.notes.extend(record_counts(history))
    min_s = min(1.0, options.max_outage_s or 1.0)
    if report.has_own_clients:
        report.outages = verdict.outages if min_s == 1 else outages(history, index_history(history), min_ns=int(min_s * 1e9))
    else:
        report.outages = sampled_outages(report.samples, fault_spans(history), min_s=min_s)
    if (options.like_kafka or options.system == "kafka") and any(each.kind in _KNOWN_ON_KAFKA for each in verdict.anomalies):
        report.notes.append(f"With Apache Kafka's behaviour, {' and '.join(_KNOWN_ON_KAFKA)} can occur; see docs/chaos/like-kafka.md.")
    if epochs := verdict.counts["leader epochs"]:
        report.notes.append(f"The leader probe saw acknowledgements in {epochs} leader epochs of {options.workload.partitions} partitions.")
    write_report(directory, report, history, verdict)
    return RunResult(verdicts=verdicts_of(report, verdict), directory=directory, report=report)
