"""The inputs and the outputs while a run is in progress: feeds the former, and follows them into the latter."""

from __future__ import annotations

import functools
import math
import time
from collections.abc import Iterable, Sequence
from pathlib import Path

from jepsen_like.application.checks.end_to_end import start_offsets_of, was_skipped
from jepsen_like.application.checks.exposures import Exposure, find_exposures
from jepsen_like.application.checks.progress import group_lags
from jepsen_like.application.inputs.feeder import Feeder
from jepsen_like.application.inputs.ids import IdFinder
from jepsen_like.application.inputs.ledger import FedInput
from jepsen_like.application.inputs.settings import Input
from jepsen_like.application.live.pacer import Pacer
from jepsen_like.application.live.rate import Progress
from jepsen_like.application.live.throttle import Throttle
from jepsen_like.application.live.watch import Watch
from jepsen_like.application.logs import Logs
from jepsen_like.application.observations import Observations
from jepsen_like.application.outputs.appearances import Appearances, appearances_in
from jepsen_like.application.outputs.commands import CommandReader
from jepsen_like.application.outputs.expectation import expectation_of
from jepsen_like.application.outputs.settings import Outputs
from jepsen_like.application.outputs.topics import TopicReader
from jepsen_like.application.pipeline import Pipeline
from jepsen_like.application.processes.command import Command
from jepsen_like.application.processes.launcher import Launcher

LATE_REPORT_S = 10.0
"""An input command may report a made id this long after the id has reached an output topic. The final analysis has no such limit."""


class Flow:
    """`outputs` is None if the user has named none. `appearances` is what the outputs held at the latest refresh."""

    def __init__(
        self, source: Input, outputs: Outputs | None, *, launcher: Launcher, watch: Watch, bootstrap: str, scratch: Path, faults_s: float
    ) -> None:
        self.input = source
        self.outputs = outputs
        self.expectation = expectation_of(outputs or Outputs())
        self.appearances: Appearances = {}
        self.read_s = 0.0
        """When the reading of `appearances` began. A slow output command runs rarely, so that may be long ago."""
        self.feeder = Feeder(source, bootstrap=bootstrap, start_command=self._start_input_command)
        self.pacer = Pacer(self.feeder, source, faults_s=faults_s)
        self.command_readers: list[CommandReader] = []
        self._launcher = launcher
        self._watch = watch
        self._judged: Sequence[FedInput] | None = None
        self._refreshes = Throttle()

        finder = self.feeder.ledger.finder
        self._input_topics = TopicReader(finder)
        self._output_topics = TopicReader(finder, outputs.topics if outputs else ())
        commands = outputs.commands_by_name if outputs else {}
        for number, (name, text) in enumerate(commands.items()):
            start = functools.partial(self._start_output_command, text)
            self.command_readers.append(CommandReader(name, start, finder, scratch / f"output-{number}"))

    # --- the steps of a run

    def stale_id(self) -> str | None:
        """Returns an id of the input file that an output command prints before the run has fed anything."""
        if not self.input.records:
            return None
        finder = IdFinder(record.id for record in self.input.records)
        for reader in self.command_readers:
            if (record_id := reader.stale_id(finder)) is not None:
                return record_id
        return None

    def begin(self) -> None:
        """Begins to feed the input and to follow the outputs."""
        self.pacer.adjust(Progress(time.time(), accepted=0, done=0))
        self.feeder.start()
        for reader in self.command_readers:
            reader.follow()
        self._watch.on_poll.append(self._refresh_if_due)

    def read_before_shutdown(self) -> None:
        """Runs the output commands while the application can still answer them."""
        for reader in self.command_readers:
            reader.stop_following()
            reader.read()

    def read_after_shutdown(self) -> None:
        for reader in self.command_readers:
            reader.read_after_shutdown()

    def close(self) -> None:
        """Ends the input and the commands in the background."""
        self.feeder.close()
        for reader in self.command_readers:
            reader.stop_following()

    def judge_only(self, sample: Sequence[FedInput]) -> None:
        """Restricts the analysis to these inputs, because the run ends before the later ones have had their time."""
        self._judged = sample

    def pipeline(self) -> Pipeline:
        """Returns what the analysis needs. The user must have named an output."""
        assert self.outputs is not None
        printed_s: dict[str, float] = {}
        for reader in self.command_readers:
            printed_s.update(reader.first_seen_s.copy())
        return Pipeline(
            input=self.input,
            outputs=self.outputs,
            expectation=self.expectation,
            fed=self.feeder.ledger.all() if self._judged is None else self._judged,
            command_readers=self.command_readers,
            printed_s=printed_s,
        )

    # --- the progress so far

    def accepted(self) -> list[FedInput]:
        return [fed for fed in self.feeder.ledger.all() if fed.accepted_s is not None]

    def missing(self, inputs: Iterable[FedInput]) -> list[FedInput]:
        """Returns those of the inputs whose expectation is not met yet."""
        return [fed for fed in inputs if not self.expectation.is_met_by(self.appearances.get(fed.id, ()))]

    def awaited(self, seen: Observations, logs: Logs) -> list[FedInput]:
        """Returns the accepted inputs that the output still lacks, as far as the application can read them.

        It cannot read those from before it began, or those that an unclean election has removed.
        """
        start_offsets = start_offsets_of(seen)
        awaited = []
        for fed in self.missing(self.accepted()):
            records = [record for record in self._input_topics.sent(fed.id) if record.send.offset is not None]
            if records and all(logs.truncated_by(record.send) for record in records):
                continue
            if fed.id in self.appearances or not was_skipped(seen, fed, records, start_offsets):
                awaited.append(fed)
        return awaited

    def completed_s(self, fed: FedInput) -> float | None:
        """Returns when an input first reached the output, or None unless its expectation is met."""
        is_met = fed.id in self.appearances and self.expectation.is_met_by(self.appearances[fed.id])
        return self._arrival_s(fed) if is_met else None

    def last_arrival_s(self, *, sent_until_s: float) -> float:
        """Returns when the latest of the inputs that were sent until a time first reached the output."""
        arrivals = [self._arrival_s(fed) for fed in self._arrived() if fed.sent_s <= sent_until_s]
        return max(arrivals, default=-math.inf)

    def longest_delay_s(self, *, since_s: float) -> float:
        """Returns the longest time that one of the inputs since a time has needed to reach the output."""
        delays_s = [self._arrival_s(fed) - fed.sent_s for fed in self._arrived() if fed.sent_s >= since_s]
        return max([0.0, *delays_s])

    def exposures(self, seen: Observations, *, since_s: float) -> list[Exposure]:
        """Returns the moments at which one of the inputs since a time was committed before its output was acknowledged.

        The brokers see acknowledgements only for topics. With an output command, the run cannot know of such moments.
        """
        if self.outputs is None or self.outputs.commands:
            return []
        self._search_topics(seen)
        ids = [fed.id for fed in self.accepted() if fed.sent_s >= since_s]
        return list(find_exposures(seen, ids, inputs=self._input_topics, outputs=self._output_topics, expectation=self.expectation))

    def refresh(self) -> None:
        """Reads the outputs, and adjusts the input rate to the application's progress."""
        accepted_count = len(self.accepted())
        # A command that fails shows nothing newer, however long the run waits for it.
        working_readers = [reader for reader in self.command_readers if reader.failure is None]
        self.read_s = min([time.time(), *(reader.read_s for reader in working_readers)])
        with self._watch.now() as seen:
            logs = Logs(seen)
            self._search_topics(seen)
            self.appearances = appearances_in([self._output_topics, *self.command_readers], logs)
            uncommitted_count = _uncommitted_count(seen, logs) if self.outputs is None else None
        now_s = time.time()
        if self.outputs is None:
            done_count = 0 if uncommitted_count is None else max(0, accepted_count - uncommitted_count)
            self.pacer.adjust(Progress(now_s, accepted_count, done_count))
            return
        arrived = self._arrived()
        behind_s = now_s - arrived[-1].sent_s if arrived else 0.0
        self.pacer.adjust(Progress(now_s, accepted_count, len(arrived)), behind_s=behind_s)

    def _refresh_if_due(self) -> None:
        if self._refreshes.is_due:
            with self._refreshes.working():
                self.refresh()

    def _search_topics(self, seen: Observations) -> None:
        may_report_late = self.input.command is not None and not self.feeder.is_done
        settled_s = time.time() - LATE_REPORT_S if may_report_late else math.inf
        self._input_topics.update(seen.inputs, settled_s=settled_s)
        self._output_topics.update(seen.sends, settled_s=settled_s)

    def _arrived(self) -> list[FedInput]:
        return [fed for fed in self.accepted() if fed.id in self.appearances]

    def _arrival_s(self, fed: FedInput) -> float:
        return min(appearance.at_s for appearance in self.appearances[fed.id])

    def _start_input_command(self, text: str, stdin: int, stdout: int) -> Command:
        return self._launcher.start(text, log_name="input.log", stdin=stdin, stdout=stdout)

    def _start_output_command(self, text: str, stdout: Path) -> Command:
        return self._launcher.start(text, log_name="output.log", stdout=stdout)


def _uncommitted_count(seen: Observations, logs: Logs) -> int | None:
    """Returns the lag of the slowest group in the input topics, or None before the first commit."""
    input_topics = {send.partition.topic for send in seen.inputs}
    if not any(commit.partition.topic in input_topics for commit in logs.commits):
        return None
    return max((lag.uncommitted for lag in group_lags(seen, logs) if lag.topic in input_topics), default=None)
