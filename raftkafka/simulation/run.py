"""Runs the simulation for one seed: it starts a cluster, runs clients while injecting faults, heals the cluster and checks the outcome.

start ── create topics ── faults and workload ── heal ── read back all acknowledged records ── final checks
"""

from __future__ import annotations

import random
from collections.abc import Callable, Coroutine
from typing import Any

import attrs

from jepsen_like.checker.values import Anomaly
from jepsen_like.checker.verdict import findings
from jepsen_like.history import History
from raftkafka.base.rules import BROKEN_RULES_KEY, Rule
from raftkafka.base.texts import joined, named, phrase
from raftkafka.decisions.table import Replacements
from raftkafka.faults.kinds import KINDS
from raftkafka.simulation.checks import violations_of
from raftkafka.simulation.cluster import SimCluster
from raftkafka.simulation.cluster_queries import (
    all_brokers_are_unfenced,
    flush_duration_ms,
    log_start_offsets,
    nodes_with_stale_metadata,
    pending_directory_moves,
)
from raftkafka.simulation.codecs import deterministic_codecs
from raftkafka.simulation.events import US_PER_MS
from raftkafka.simulation.faults import Fault, FaultPlan, Nemesis, draw_plan
from raftkafka.simulation.faults.settings import ACKS_ONE, rules_set_by
from raftkafka.simulation.garbage import rare_collections
from raftkafka.simulation.invariants import Invariants
from raftkafka.simulation.invariants.balance import balance_converges
from raftkafka.simulation.invariants.failure_detection_checker import FailureDetectionChecker
from raftkafka.simulation.invariants.registry import silenced
from raftkafka.simulation.invariants.restated import restated_by
from raftkafka.simulation.invariants.settling_checker import SettlingChecker
from raftkafka.simulation.invariants.shares import everything_is_read
from raftkafka.simulation.limits import shrunk_limits
from raftkafka.simulation.liveness import Liveness
from raftkafka.simulation.log_restarts import LogRestarts
from raftkafka.simulation.offset_checks import stale_offsets
from raftkafka.simulation.preload import preload_logs
from raftkafka.simulation.profiles import DEFAULT, Profile, load_profile
from raftkafka.simulation.reconfiguration import Reconfiguration
from raftkafka.simulation.search.episodes import draw_episodes
from raftkafka.simulation.search.pairs import MeetingRecorder, Meetings
from raftkafka.simulation.watch import Watcher
from raftkafka.simulation.workload.clients import Clients
from raftkafka.simulation.world import MakeNode, Violation, World, WorldSettings

LOSSES = ("lost-write", "unseen")
"""The checker's names for a lost record, before and after the last offset that was read back."""
START_TIMEOUT_MS = 60_000
MAX_MOVES_PER_PARTITION = 3
"""The average number of moves per partition within which load balancing must converge."""


@attrs.frozen(kw_only=True)
class Result:
    """The outcome of one run. It passed if `violations` is empty. `plan` lists the injected faults."""

    seed: int
    profile: Profile
    digest: str
    violations: tuple[Violation, ...]
    plan: FaultPlan
    events: int
    virtual_ms: int
    acknowledged: int
    allowed_losses: int = 0
    """The number of acknowledged records that were lost, which `acks=1` permits."""
    last_lines: tuple[str, ...]
    history: History
    meetings: Meetings = attrs.field(factory=Meetings)


def run_seed(
    seed: int,
    *,
    profile: Profile | None = None,
    plan: FaultPlan | None = None,
    broken_rules: tuple[Rule, ...] = (),
    ignored_invariants: tuple[str, ...] = (),
    sink: Callable[[str], None] | None = None,
    detailed: bool = False,
    observers: tuple[Callable[[World], None], ...] = (),
    watch: Callable[[World], Watcher] | None = None,
) -> Result:
    """Runs one simulation to completion.

    - `plan` replaces the random fault plan.
    - `broken_rules` are the safety rules to disable on all nodes.
    - `ignored_invariants` are the ids of invariants to ignore.
    - `sink` receives each trace line as it is written.
    - `observers` are called after every event, and may raise `Violation`.
    - `watch` creates a `Watcher` for the world.
    """
    run = Run(
        seed,
        profile=profile or load_profile(DEFAULT),
        plan=plan,
        broken_rules=broken_rules,
        ignored_invariants=ignored_invariants,
        sink=sink,
        detailed=detailed,
    )
    run.world.checks.extend(observers)
    if watch is not None:
        run.world.trace.watcher = watch(run.world)
    return run.run()


class Run:
    """A run in progress. Tests pass `make_node` to substitute faulty nodes, and labs pass `replacements` for decision functions."""

    def __init__(
        self,
        seed: int,
        *,
        profile: Profile,
        plan: FaultPlan | None,
        broken_rules: tuple[Rule, ...],
        ignored_invariants: tuple[str, ...] = (),
        sink: Callable[[str], None] | None,
        detailed: bool,
        make_node: MakeNode | None = None,
        replacements: Callable[[int], Replacements] | None = None,
    ) -> None:
        self.given_profile = profile
        self._allowed_losses = 0
        self._log_restarts = LogRestarts()
        self.broken_rules = broken_rules
        self._ignored_invariants = ignored_invariants
        self.profile = profile = profile.drawn(seed)
        overrides = dict(profile.properties)
        if broken_rules:
            overrides[BROKEN_RULES_KEY] = ",".join(rule.value for rule in broken_rules)
        self.cluster = cluster = SimCluster(
            seed=seed,
            node_count=profile.node_count,
            spare_count=profile.spare_count,
            dynamic_quorum=profile.dynamic_quorum,
            default_timeouts=profile.default_timeouts,
            overrides=overrides,
            replacements=replacements,
        )
        settings = WorldSettings(
            node_count=profile.node_count,
            spare_count=profile.spare_count,
            network=profile.network,
            slowness=profile.slowness,
            fsync_ms=profile.fsync_ms,
        )
        self.world = World(seed, make_node=make_node or cluster.make_node, settings=settings, sink=sink, detailed=detailed)
        self.world.trace.listeners.append(self._log_restarts.observed)
        self.plan = plan if plan is not None else self._draw_plan()
        if any(KINDS[fault.kind].holds_messages for fault in self.plan.faults):
            self.world.read_traffic()
        self._nemesis: Nemesis | None = None
        self._meetings = MeetingRecorder()
        self.world.trace.listeners.append(self._meetings.observed)
        self.clients = Clients(self.world, profile.workload)
        if any(fault.setting == ACKS_ONE for fault in self.plan.faults):
            self.clients.recording.options["acks"] = "1"  # A history is checked against the weakest `acks` in use.
        if self.clients.shares is not None:
            rates_ppm = (fault.amount for fault in self.plan.faults if fault.kind == "clock-rate")
            self.clients.shares.deliveries.fastest_clock += sum(max(0, ppm) for ppm in rates_ppm) / 1e6
        self.is_cluster = make_node is None
        if self.is_cluster:
            self.world.reconfigure = Reconfiguration(self.world, cluster, self.clients)
            self._invariants = Invariants(self.world)
            self._invariants.listen(self.clients)
        self._settling = SettlingChecker(self.world) if self.is_cluster and profile.checks_settling else None
        self._detection: FailureDetectionChecker | None = None
        if self.is_cluster and profile.checks_timing:
            timeout_ms = cluster.configs[1].broker_session_timeout_ms
            self._detection = FailureDetectionChecker(self.world, self._invariants.memory, session_timeout_ms=timeout_ms)
            self.clients.recording.on_acknowledgement = self._detection.acknowledged

    def run(self) -> Result:
        """Runs all phases and returns the result."""
        later_rules = (rule for fault in self.plan.faults for rule in rules_set_by(fault.setting))
        with (
            silenced({*restated_by((*self.broken_rules, *later_rules)), *self._ignored_invariants}),
            deterministic_codecs(),
            rare_collections(),
            shrunk_limits(self.profile.limits),
        ):
            try:
                return self._run()
            finally:
                self.world.heap.abandon()

    def _run(self) -> Result:
        violations: list[Violation] = []
        try:
            self._start()
            self._heal(self._inject_faults())
            violations += self._read_back()
            violations += self._check_history()
        except Violation as violation:
            violations.append(violation)
        violations += self._check_clients()
        for each in violations:
            self.world.trace.line("world", joined("", ["VIOLATION ", each.invariant, ": ", each.text]))
        return Result(
            seed=self.world.seed,
            profile=self.given_profile,
            digest=self.world.trace.digest(),
            violations=tuple(violations),
            plan=self.plan if self._nemesis is None else self._nemesis.plan,
            events=self.world.heap.event_count,
            virtual_ms=self.world.heap.now_us // US_PER_MS,
            acknowledged=self.clients.recording.acknowledged_count,
            allowed_losses=self._allowed_losses,
            last_lines=tuple(self.world.trace.last_lines),
            history=self.clients.recording.history(),
            meetings=self._meetings.meetings(envelope.message_type for envelope in self.world.traffic.last_sent_us),
        )

    def _draw_plan(self) -> FaultPlan:
        settings = attrs.evolve(self.profile.faults, duration_ms=self.profile.duration_ms)
        draw = draw_episodes if settings.in_episodes else draw_plan
        return draw(random.Random(f"{self.world.seed}/faults"), settings, tuple(self.world.machines))

    # The phases

    def _start(self) -> None:
        """Starts the cluster, creates the topics and starts the clients."""
        self.world.start()
        if self.profile.waits_for_brokers:
            self._wait(lambda: all_brokers_are_unfenced(self.world), "the brokers were not unfenced")
        self._finish(self.clients.create_topics(), START_TIMEOUT_MS, "the topics were not created")
        past = self.profile.past
        if not past.is_empty:
            self._finish(self.clients.create_preload_topics(past), START_TIMEOUT_MS, "the preloaded topics were not created")
            preload_logs(self.world, past)
        self.clients.start()
        if self.is_cluster and self.clients.scaler is not None:
            self._invariants.memory.retired = self.clients.scaler.retired

    def _inject_faults(self) -> Nemesis:
        """Injects the plan's faults for the duration of the profile."""
        self.world.start_us = self.world.heap.now_us
        self._nemesis = Nemesis(
            self.world,
            self.plan,
            on_change=self._record_fault,
            listener=self._meetings,
            protects_last_replica=self.profile.faults.protects_last_replica,
        )
        self.world.run_for(self.profile.duration_ms)
        return self._nemesis

    def _record_fault(self, fault: Fault, phase: str) -> None:
        """Records the start or end of a fault in the history, so that readers can relate client errors to faults."""
        if self._detection is not None:
            self._detection.fault_changed(fault)
        self.clients.recording.has_failed |= not KINDS[fault.kind].is_graceful
        nodes = list(fault.machines or self.world.machines)
        self.clients.recording.nemesis(fault.kind, {"fault": fault.kind, "nodes": nodes, "phase": phase})

    def _heal(self, nemesis: Nemesis) -> None:
        """Ends the faults, checks liveness, and waits for the clients to finish their pending writes."""
        clients = self.clients
        clients.stop_disruptions()
        if self.is_cluster:
            self._require_progress(nemesis)
        else:
            nemesis.end_all()
        clients.stop_writing()
        if not self.world.run_until(clients.writing_finished, timeout_ms=self.profile.liveness_ms):
            raise self._timed_out(f"some clients ({', '.join(clients.unfinished_writers())}) did not finish after the faults ended")

    def _require_progress(self, nemesis: Nemesis) -> None:
        """Heals a core of the cluster and then all of it, and requires progress after each step."""
        clients = self.clients
        liveness = Liveness(
            world=self.world,
            profile=self.profile,
            nemesis=nemesis,
            clients_stuck=clients.stuck_since,
            rng=self.world.rng("liveness"),
        )
        liveness.heal_core()
        clients.recording.nemesis("heal", {"fault": "heal", "nodes": list(self.world.members), "phase": "begin"})
        liveness.heal_all()
        if self.profile.rest_ms:
            self._require_convergence()

    def _require_convergence(self) -> None:
        """Checks that load balancing converges now that the load is steady."""
        world = self.world
        checker = self._invariants.balance
        rest_ms = self.profile.rest_ms
        since_us, moves = world.heap.now_us, checker.moves
        most = MAX_MOVES_PER_PARTITION * len(self.clients.topic_partitions)
        world.run_until(lambda: checker.idle_ms(since_us) >= rest_ms or checker.moves - moves > most, timeout_ms=self.profile.liveness_ms)
        balance_converges(checker.moves - moves, most, checker.idle_ms(since_us), rest_ms)

    def _read_back(self) -> list[Violation]:
        """Reads every partition from start to end, with a standalone consumer and with the group, and returns the violations found."""
        clients, liveness_ms = self.clients, self.profile.liveness_ms
        reader = clients.final_reader()
        self._finish(reader.run(), liveness_ms, "the partitions could not be read to their ends")
        ends = {topic_partition: log[-1][0] + 1 for topic_partition, log in reader.logs.items() if log}
        self._wait(
            lambda: clients.group_is_stable() and clients.group_committed(ends, log_start_offsets(self.world)),
            "the group did not commit the end offsets",
        )
        if clients.shares is not None:
            shares = clients.shares
            shares.catch_up()
            self._require_share_progress(lambda: shares.unread(reader.logs, log_start_offsets(self.world)))
        clients.stop_reading()
        # the checks below may query any broker
        self._wait(lambda: not nodes_with_stale_metadata(self.world), "not every broker applied the latest metadata")
        if clients.list_offsets_client is not None:
            self._finish(clients.list_offsets_client.check(reader.logs), liveness_ms, "the ListOffsets checks did not finish")
        if clients.admin is not None:
            self._finish(clients.admin.check_topics(), liveness_ms, "the topics' states could not be read")
        if clients.table is not None:
            self._finish(clients.table.read_back(), liveness_ms, phrase("violations.table-unreadable"))
            self._wait(lambda: clients.table is None or clients.table.replicas_are_caught_up, "the table's replicas did not catch up")
            clients.table.check_replicas()
        if clients.changelog is not None:
            self._finish(clients.changelog.read_back(), liveness_ms, phrase("violations.changelog-unreadable"))
        if clients.ledger is not None:
            self._finish(clients.ledger.read_back(), liveness_ms, phrase("violations.output-unreadable"))
        if clients.reassigner is not None:
            self._finish(clients.reassigner.check(), liveness_ms, "the replica assignments could not be read")
        if clients.mover is not None:
            # A move waits for fsyncs, and a workload that rolls segments often can leave a slow disk with minutes of them.
            self.world.run_until(lambda: not pending_directory_moves(self.world), timeout_ms=flush_duration_ms(self.world))
            self._wait(lambda: not pending_directory_moves(self.world), "the log directory moves did not finish")
        if clients.quota_admin is not None:
            self._finish(clients.quota_admin.check(), liveness_ms, "the quotas could not be read")
        if self._settling is not None:
            self._settling.require_convergence(liveness_ms)
        return [Violation(text, invariant="batches") for text in violations_of(clients.recording.sent, reader.logs)]

    def _require_share_progress(self, unread: Callable[[], list[str]]) -> None:
        """Waits for the share group for as long as it advances. Producers can leave any backlog while a slow disk delays a recovery."""
        before: list[str] = []
        while (remaining := unread()) and remaining != before:
            before = remaining
            self.world.run_until(lambda: not unread(), timeout_ms=self.profile.liveness_ms)
        everything_is_read(remaining)

    def _check_history(self) -> list[Violation]:
        """Runs the history checker. This must follow the read-back, or unread records would count as lost."""
        found = findings(self.clients.recording.history())
        self._allowed_losses = sum(anomaly.count for anomaly in found.allowed if anomaly.kind in LOSSES)
        return [_violation_of(anomaly) for anomaly in found.anomalies if not self._log_restarts.explain(anomaly)]

    def _check_clients(self) -> list[Violation]:
        """Returns the problems that the clients reported, and any stale reads of committed offsets."""
        recording = self.clients.recording
        on_change = [Violation(text, invariant="clients") for text in recording.problems]
        return [*on_change, *(Violation(text, invariant="C2 commits-are-kept") for text in stale_offsets(recording.history()))]

    def _finish(self, task: Coroutine[Any, Any, None], timeout_ms: int, message: str) -> None:
        """Runs the simulation until the task finishes, or raises `Violation` on timeout."""
        running = self.world.heap.spawn(task)
        if not self.world.run_until(lambda: running.ended, timeout_ms=timeout_ms):
            raise Violation(phrase("violations.timed-out", what=message, ms=timeout_ms), invariant="progress")

    def _wait(self, condition: Callable[[], bool], message: str) -> None:
        if not self.world.run_until(condition, timeout_ms=self.profile.liveness_ms):
            raise self._timed_out(message)

    def _timed_out(self, message: str) -> Violation:
        return Violation(phrase("violations.timed-out", what=message, ms=self.profile.liveness_ms), invariant="progress")


def _violation_of(anomaly: Anomaly) -> Violation:
    text = f"{anomaly.text} (operations {', '.join(map(str, anomaly.operations))})"
    return Violation(named(f"anomalies.{anomaly.kind}", text, details=text), invariant=f"checker {anomaly.kind}")
