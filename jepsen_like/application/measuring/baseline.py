"""The first part of a run, without faults. It waits until the application works, measures it, and checks the expectation on a sample."""

from __future__ import annotations

import math
import time
from collections.abc import Sequence

import attrs

from jepsen_like.application import activity, kinds, thresholds
from jepsen_like.application.checks.end_to_end import compare
from jepsen_like.application.findings import counted
from jepsen_like.application.inputs.ledger import FedInput
from jepsen_like.application.logs import Logs
from jepsen_like.application.measuring import timing
from jepsen_like.application.measuring.measurements import Measurements
from jepsen_like.application.measuring.setup_problems import SetupFailed, Symptom
from jepsen_like.application.observations import Observations
from jepsen_like.application.outputs.expectation import expectation_of
from jepsen_like.application.pipeline import Traces
from jepsen_like.application.running.flow import Flow
from jepsen_like.application.running.watch import Watch
from jepsen_like.application.settings import Application

NO_REQUEST_TEXT = "No client produced or fetched records."


class Baseline:
    """Call `measure` once the instances have been started. `flow` is None for an application that makes its own records."""

    def __init__(self, application: Application, watch: Watch, flow: Flow | None) -> None:
        self._application = application
        self._watch = watch
        self._flow = flow
        self._patience_s = max(thresholds.CATCH_UP_S, application.catch_up_s or 0.0)
        """How long the application may show no progress."""
        self._steady_s = 0.0

    def measure(self) -> Measurements:
        """Returns the measurements, and gives the flow its expectation. Raises `SetupFailed`."""
        self._await_first_records()
        self._await_steady_work()
        sample = self._await_outputs()
        commit_interval_s = self._await_commits()
        self._watch.sleep(self._steady_s + thresholds.SAMPLE_S - time.time(), doing="measuring without faults")
        with self._watch.now() as seen:
            measured = Measurements(
                steady_s=self._steady_s,
                start_s=timing.start_time_s(seen),
                commit_interval_s=commit_interval_s,
                send_interval_s=timing.send_interval_s(seen, self._steady_s, time.time()),
                handling_s=timing.handling_s(seen, self._steady_s),
            )
        if self._flow is None:
            return measured
        return attrs.evolve(
            measured,
            output_delay_s=self._flow.longest_delay_s(since_s=sample[0].sent_s) if sample else None,
            sustained_per_s=self._flow.pacer.meter.sustained_per_s,
            input_per_s=self._flow.pacer.records_per_s,
        )

    # --- the start

    def _await_first_records(self) -> None:
        """Waits for the application's clients, begins the input, and waits until the application has moved a record."""
        watch = self._watch
        flow = self._flow
        timeout_s = self._application.start_timeout_s
        # A service that is called over HTTP, for example, may not connect to Kafka until it has an input.
        if flow is not None and flow.input.topic is None:
            self._begin_input(flow, timeout_s)
        if not watch.wait_for(activity.has_begun, timeout_s=timeout_s, doing="waiting for the application to produce or fetch"):
            raise SetupFailed(Symptom.NO_REQUEST, NO_REQUEST_TEXT)
        if flow is not None and flow.input.topic is not None:
            self._begin_input(flow, timeout_s)
        if not watch.wait_for(activity.has_moved, timeout_s=self._patience_s, doing="waiting for the application's first records"):
            raise SetupFailed(Symptom.NO_RECORDS, "The application has connected, but it has neither received nor stored a record.")

    def _begin_input(self, flow: Flow, timeout_s: float) -> None:
        def has_outcome() -> bool:
            return bool(flow.accepted()) or flow.feeder.is_done

        flow.begin()
        self._watch.wait(has_outcome, timeout_s=timeout_s, doing="waiting for the first input to be accepted")
        if not flow.accepted():
            failure = flow.feeder.error or flow.feeder.last_failure
            text = f"No input was accepted, because {failure}" if failure else "No input was accepted."
            raise SetupFailed(Symptom.NO_INPUT, text, log_name="input.log")

    def _await_steady_work(self) -> None:
        """Waits for the other instances and for the first rebalance. An instance may be a mere standby, so a timeout is no problem."""
        instances = self._application.instances
        with self._watch.now() as seen:
            timeout_s = thresholds.STEADY_TIMEOUT_S + timing.start_time_s(seen)
        self._watch.wait_for(
            lambda seen: activity.is_steady(seen, instances, time.time()), timeout_s=timeout_s, doing="waiting until every instance works"
        )
        self._steady_s = time.time()

    # --- the outputs

    def _await_outputs(self) -> Sequence[FedInput]:
        """Follows a sample of inputs to the outputs, and returns the sample. It is empty if the run checks no output."""
        flow = self._flow
        if flow is None or flow.outputs is None:
            return ()
        sample = self._follow_sample(flow)
        meter = flow.pacer.meter
        if flow.pacer.is_adjustable:
            self._watch.wait(
                lambda: meter.is_keeping_up or meter.is_draining, timeout_s=self._patience_s, doing="measuring the application's rate"
            )
            self._watch.wait(lambda: not meter.is_draining, timeout_s=math.inf, doing="letting the application work off its backlog")
            if meter.sustained_per_s is not None:  # The first sample has waited in a backlog, which the lower rate avoids.
                sample = self._follow_sample(flow)
        self._await_further_records(flow, sample)
        self._set_expectation(flow, sample)
        return sample

    def _follow_sample(self, flow: Flow) -> Sequence[FedInput]:
        """Takes the next inputs as a sample, and waits until each of them is in the output. Raises `SetupFailed`."""
        sample = self._take_sample(flow)
        assert flow.outputs is not None
        needs_all = flow.outputs.guarantee.forbids_loss and not self._application.allows(kinds.COMMITTED_BEFORE_PROCESSING.name)
        began_s = time.time()

        def missing_count() -> int:
            return len(flow.missing(sample))

        def has_arrived() -> bool:
            return missing_count() == 0 if needs_all else missing_count() < len(sample)

        def limit_s() -> float:
            """Returns the time that a missing input gets. The very first output may need longer, as the application warms up."""
            return (self._application.catch_up_s or self._patience_s) if flow.appearances else self._patience_s

        def is_over() -> bool:
            # The inputs before the sample count as progress too, because a slow application works on those first.
            progress_s = max(began_s, flow.last_arrival_s(sent_until_s=sample[-1].sent_s))
            return has_arrived() or time.time() - progress_s > limit_s()

        self._watch.wait(is_over, timeout_s=math.inf, doing=lambda: f"waiting for the output of {counted(missing_count(), 'input')}")
        if has_arrived():
            return sample
        for reader in flow.command_readers:
            if reader.failure is not None:
                text = f"The output cannot be read, because {reader.name} {reader.failure}"
                raise SetupFailed(Symptom.OUTPUT_COMMAND_FAILED, text, log_name="output.log")
        if not flow.appearances:
            raise SetupFailed(Symptom.NO_OUTPUT, f"No input has reached the output within {self._patience_s:.0f} s.")
        flow.judge_only(sample)
        share = f"{missing_count()} of {counted(len(sample), 'input')}"
        text = f"Without any fault, {share} did not reach the output within {limit_s():.0f} s."
        raise SetupFailed(Symptom.MISSING_OUTPUT, text)

    def _take_sample(self, flow: Flow) -> Sequence[FedInput]:
        """Returns the inputs of the next seconds. If there are none, as at the end of a short file, it returns the latest one."""
        began_s = time.time()

        def sample() -> list[FedInput]:
            return [fed for fed in flow.accepted() if fed.sent_s >= began_s]

        self._watch.sleep(thresholds.SAMPLE_S, doing="measuring without faults")
        self._watch.wait(
            lambda: len(sample()) >= thresholds.MIN_SAMPLE_SIZE, timeout_s=thresholds.SAMPLE_TIMEOUT_S, doing="measuring without faults"
        )
        return sample() or flow.accepted()[-1:]

    def _await_further_records(self, flow: Flow, sample: Sequence[FedInput]) -> None:
        """Waits until the sample's records have stopped growing, because an input may lead to several records."""
        deadline_s = time.time() + self._patience_s
        count = -1
        while time.time() < deadline_s:
            count_before = count
            count = sum(len(flow.appearances.get(fed.id, ())) for fed in sample)
            if count == count_before:
                return
            self._watch.sleep(thresholds.FURTHER_RECORDS_S, doing="counting the records for each input")

    def _set_expectation(self, flow: Flow, sample: Sequence[FedInput]) -> None:
        """Derives the expectation from the sample. Raises `SetupFailed` if the sample already has repeats or a wrong order."""
        assert flow.outputs is not None
        with self._watch.now() as seen:
            flow.expectation = expectation_of(
                flow.outputs,
                [flow.appearances.get(fed.id, ()) for fed in sample],
                was_fetched_twice=timing.was_fetched_twice(seen, self._steady_s),
            )
            pipeline = attrs.evolve(flow.pipeline(), fed=sample)
            comparison = compare(seen, Traces(seen, Logs(seen), pipeline))
        of_sample = f"of {counted(len(sample), 'input')}"
        if comparison.repeated and flow.outputs.guarantee.forbids_repeats and not self._application.allows(kinds.REPROCESSED.name):
            flow.judge_only(sample)
            raise SetupFailed(Symptom.REPEATED_OUTPUT, f"Without any fault, {len(comparison.repeated)} {of_sample} were repeated.")
        if comparison.disorders and not self._application.allows(kinds.REORDERED.name):
            flow.judge_only(sample)
            raise SetupFailed(Symptom.REORDERED_OUTPUT, f"Without any fault, {len(comparison.disorders)} {of_sample} were out of order.")

    # --- the commits

    def _await_commits(self) -> float | None:
        """Returns the longest commit interval of the application's groups. A group may also keep its offsets elsewhere."""

        def intervals(seen: Observations) -> list[float | None]:
            return [timing.commit_interval_s(seen, group, self._steady_s) for group in timing.groups_with_offsets(seen)]

        limit_s = max(thresholds.UNMEASURED_COMMIT_S, self._patience_s)
        self._watch.wait_for(
            lambda seen: None not in intervals(seen),
            timeout_s=self._steady_s + limit_s - time.time(),
            doing=f"measuring how often the application commits, for up to {limit_s:.0f} s",
        )
        with self._watch.now() as seen:
            known = [interval_s for interval_s in intervals(seen) if interval_s is not None]
        if known and self._application.may_crash:
            self._watch.wait_for(
                activity.has_committed_everywhere, timeout_s=thresholds.STEADY_TIMEOUT_S, doing="waiting for a commit in every partition"
            )
        return max(known, default=None)
