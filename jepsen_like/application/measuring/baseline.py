"""The first part of a run, without faults. It waits until the application works, measures it, and checks the expectation on a sample."""

from __future__ import annotations

import time

import attrs

from jepsen_like.application import activity, thresholds
from jepsen_like.application.live.flow import Flow
from jepsen_like.application.live.watch import Watch
from jepsen_like.application.measurements import Measurements
from jepsen_like.application.measuring import timing
from jepsen_like.application.measuring.sampling import Sampling
from jepsen_like.application.observations import Observations
from jepsen_like.application.settings import Application
from jepsen_like.application.setup_problems import SetupFailed, Symptom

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
        sampling = None
        if self._flow is not None and self._flow.outputs is not None:
            sampling = Sampling(self._application, self._watch, self._flow, self._flow.outputs)
            sampling.await_outputs()
        commit_interval_s = self._await_commits()
        if sampling is not None:  # This comes last, so that a late record has had as much time as possible.
            sampling.set_expectation(self._steady_s)
        self._watch.sleep(self._steady_s + thresholds.SAMPLE_S - time.time(), doing="measuring without faults")
        with self._watch.now() as seen:
            measured = Measurements(
                steady_s=self._steady_s,
                start_s=timing.start_time_s(seen),
                commit_interval_s=commit_interval_s,
                send_interval_s=timing.send_interval_s(seen, self._steady_s, time.time(), commit_interval_s=commit_interval_s),
                handling_s=timing.handling_s(seen, self._steady_s),
            )
        if self._flow is None:
            return measured
        return attrs.evolve(
            measured,
            output_delay_s=sampling.longest_delay_s() if sampling else None,
            sustained_per_s=self._flow.pacer.meter.sustained_per_s,
            input_per_s=self._input_rate(self._flow),
        )

    def _input_rate(self, flow: Flow) -> float:
        """Returns the rate that the run has chosen, or the rate of an input command that does not reach it."""
        chosen_per_s = flow.pacer.records_per_s
        if flow.input.command is None or flow.pacer.meter.sustained_per_s is not None:
            return chosen_per_s
        return timing.reached_rate(flow.accepted(), chosen_per_s, since_s=self._steady_s)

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
            raise SetupFailed(Symptom.NO_REQUEST, f"{NO_REQUEST_TEXT} The run waited for {timeout_s:g} s.")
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
