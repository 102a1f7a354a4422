"""Follows a sample of inputs to the outputs without faults, and derives from it where and how often every other id must appear."""

from __future__ import annotations

import difflib
import math
import time
from collections.abc import Sequence

import attrs

from jepsen_like.application import kinds, thresholds
from jepsen_like.application.checks.end_to_end import compare
from jepsen_like.application.findings import counted
from jepsen_like.application.inputs.ledger import FedInput
from jepsen_like.application.live.flow import Flow
from jepsen_like.application.live.watch import Watch
from jepsen_like.application.logs import Logs
from jepsen_like.application.measuring import timing
from jepsen_like.application.outputs.appearances import Appearance
from jepsen_like.application.outputs.expectation import expectation_of
from jepsen_like.application.outputs.settings import Outputs
from jepsen_like.application.pipeline import Traces
from jepsen_like.application.settings import Application
from jepsen_like.application.setup_problems import SetupFailed, Symptom

_MEASURING = "measuring without faults"
_SIMILAR_NAMES = 0.8
"""The similarity from which one name is taken for a misspelling of another, on difflib's scale from 0 to 1."""


class Sampling:
    """The input must have begun. Call `await_outputs` and then `set_expectation`. Both raise `SetupFailed`."""

    def __init__(self, application: Application, watch: Watch, flow: Flow, outputs: Outputs) -> None:
        self._application = application
        self._watch = watch
        self._flow = flow
        self._outputs = outputs
        self._sample: Sequence[FedInput] = ()

    def await_outputs(self) -> None:
        """Takes the sample, and waits until its outputs are complete and the input has a rate that the application sustains."""
        self._take_sample()
        self._await_first_record_of_each()
        if self._flow.pacer.is_adjustable and self._await_rate_and_tell_if_lowered():
            self._take_sample()  # The first sample has waited in a backlog, which the lower rate avoids.
            self._await_first_record_of_each()
        self._await_other_outputs()
        self._await_further_records()

    def set_expectation(self, steady_s: float) -> None:
        """Gives the flow its expectation, and checks the sample against it."""
        flow = self._flow
        self._require_regular_output()
        self._require_right_names()
        with self._watch.now() as seen:
            was_fetched_twice = timing.was_fetched_twice(seen, steady_s)
            flow.expectation = expectation_of(self._outputs, self._appearances(), was_fetched_twice=was_fetched_twice)
            pipeline = attrs.evolve(flow.pipeline(), fed=self._sample)
            comparison = compare(seen, Traces(seen, Logs(seen), pipeline))

        if self._outputs.guarantee.forbids_repeats and not self._application.allows(kinds.REPROCESSED.name):
            for name, count in flow.expectation.counts.items():
                if count.varies is not None:
                    text = f"Without any fault, an id appears {count.varies} in {name}, so the run cannot tell which records are repeats."
                    raise SetupFailed(Symptom.VARYING_OUTPUT, text)
            if comparison.repeated:
                raise self._failure(Symptom.REPEATED_OUTPUT, len(comparison.repeated), "were repeated")
        if comparison.disorders and not self._application.allows(kinds.REORDERED.name):
            raise self._failure(Symptom.REORDERED_OUTPUT, len(comparison.disorders), "were out of order")

    def longest_delay_s(self) -> float:
        """Returns the longest time that an input has needed to reach the output, from the sample on."""
        return self._flow.longest_delay_s(since_s=self._sample[0].sent_s)

    # --- waiting

    def _take_sample(self) -> None:
        """Takes the inputs of the next seconds. If there are none, as at the end of a short file, it takes the latest one."""
        began_s = time.time()

        def new_inputs() -> list[FedInput]:
            return [fed for fed in self._flow.accepted() if fed.sent_s >= began_s]

        self._watch.sleep(thresholds.SAMPLE_S, doing=_MEASURING)
        self._watch.wait(lambda: len(new_inputs()) >= thresholds.MIN_SAMPLE_SIZE, timeout_s=thresholds.SAMPLE_TIMEOUT_S, doing=_MEASURING)
        self._sample = new_inputs() or self._flow.accepted()[-1:]

    def _await_first_record_of_each(self) -> None:
        """Waits until the sample is in the output, for as long as the application makes progress towards it."""
        began_s = time.time()

        def is_over() -> bool:
            # The inputs before the sample count as progress too, because a slow application works on those first.
            progress_s = max(began_s, self._flow.last_arrival_s(sent_until_s=self._sample[-1].sent_s))
            return self._has_arrived() or self._flow.read_s - progress_s > self._patience_s()

        self._watch.wait(is_over, timeout_s=math.inf, doing=lambda: f"waiting for the output of {counted(self._missing_count(), 'input')}")
        if self._has_arrived():
            return
        self._require_readable_outputs()
        if not self._flow.appearances:
            raise SetupFailed(Symptom.NO_OUTPUT, f"No input has reached the output within {self._patience_s():.0f} s.")
        raise self._failure(Symptom.MISSING_OUTPUT, self._missing_count(), f"did not reach the output within {self._patience_s():.0f} s")

    def _await_rate_and_tell_if_lowered(self) -> bool:
        meter = self._flow.pacer.meter
        self._watch.wait(
            lambda: meter.is_keeping_up or meter.is_draining, timeout_s=self._patience_s(), doing="measuring the application's rate"
        )
        self._watch.wait(lambda: not meter.is_draining, timeout_s=math.inf, doing="letting the application work off its backlog")
        return meter.sustained_per_s is not None

    def _await_other_outputs(self) -> None:
        """Gives the outputs that are still empty some more time, because one of them may be written in batches."""
        if self._outputs.match is not None or len(self._outputs.names) == 1:
            return

        def empty_names() -> list[str]:
            return [name for name in self._outputs.regular_names if name not in self._names_reached()]

        until_s = time.time() + thresholds.OTHER_OUTPUTS_S
        self._watch.wait(
            lambda: not empty_names() or self._flow.read_s >= until_s,
            timeout_s=math.inf,
            doing=lambda: f"waiting for ids in {' and '.join(empty_names())}",
        )
        self._require_readable_outputs()

    def _await_further_records(self) -> None:
        """Waits until the sample's records have stopped growing, because an input may lead to several records."""
        deadline_s = time.time() + self._patience_s()
        count = -1
        while time.time() < deadline_s:
            count_before = count
            count = sum(map(len, self._appearances()))
            if count == count_before:
                return
            self._await_reading(time.time() + thresholds.FURTHER_RECORDS_S)

    def _await_reading(self, since_s: float) -> None:
        self._watch.wait(lambda: self._flow.read_s >= since_s, timeout_s=math.inf, doing="counting the records for each input")

    def _patience_s(self) -> float:
        """Returns how long the output may show no progress. Its very first record gets more time, because the application warms up."""
        chosen_s = self._application.catch_up_s or thresholds.CATCH_UP_S
        return chosen_s if self._flow.appearances else max(chosen_s, thresholds.CATCH_UP_S)

    # --- the state of the sample

    def _appearances(self) -> list[Sequence[Appearance]]:
        return [self._flow.appearances.get(fed.id, ()) for fed in self._sample]

    def _names_reached(self) -> set[str]:
        names: set[str] = set()
        for appearances in self._appearances():
            names.update(appearance.output for appearance in appearances)
        return names

    def _missing_count(self) -> int:
        return len(self._flow.missing(self._sample))

    def _has_arrived(self) -> bool:
        """Whether the whole sample is in the output, or any of it if the user accepts losses."""
        accepts_losses = not self._outputs.guarantee.forbids_loss or self._application.allows(kinds.COMMITTED_BEFORE_PROCESSING.name)
        return self._missing_count() < len(self._sample) if accepts_losses else self._missing_count() == 0

    def _require_readable_outputs(self) -> None:
        """Raises `SetupFailed` if an output command is failing, and has never printed an id."""
        for reader in self._flow.command_readers:
            if reader.failure is not None and not reader.first_seen_s:
                text = f"The output cannot be read, because {reader.name} {reader.failure}"
                raise SetupFailed(Symptom.OUTPUT_COMMAND_FAILED, text, log_name="output.log")

    def _require_regular_output(self) -> None:
        """Raises `SetupFailed` if the application has rejected every input, because the faults would then never meet its real work."""
        reached = self._names_reached()
        regular_names = self._outputs.regular_names
        if regular_names and reached.isdisjoint(regular_names):
            text = f"Without any fault, every input went to {' or '.join(sorted(reached))}, and none to {' or '.join(regular_names)}."
            raise SetupFailed(Symptom.ONLY_DEAD_LETTERS, text)

    def _require_right_names(self) -> None:
        """Raises `SetupFailed` if a named topic is empty while the application writes to one with nearly the same name."""
        with self._watch.now() as seen:
            written = {send.partition.topic for send in seen.sends}
            read = {position.partition.topic for position in seen.positions}
        unnamed = written - read - {*self._outputs.topics, *self._application.topics}
        for topic in sorted(set(self._outputs.topics) - written):
            for other in difflib.get_close_matches(topic, unnamed, n=1, cutoff=_SIMILAR_NAMES):
                raise SetupFailed(Symptom.MISNAMED_OUTPUT, f"The application writes to {other}, but not to the output {topic}.")

    def _failure(self, symptom: Symptom, count: int, what: str) -> SetupFailed:
        """Returns the error for a sample of which `count` inputs break the expectation, and restricts the analysis to the sample."""
        self._flow.judge_only(self._sample)
        return SetupFailed(symptom, f"Without any fault, {count} of {counted(len(self._sample), 'input')} {what}.")
