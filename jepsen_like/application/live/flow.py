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
from jepsen_like.application.logs import Logs, Outcomes
from jepsen_like.application.observations import Leadership, Observations
from jepsen_like.application.outputs.appearances import Appearance, Excerpt
from jepsen_like.application.outputs.commands import CommandReader
from jepsen_like.application.outputs.expectation import Expectation, expectation_of
from jepsen_like.application.outputs.settings import Outputs
from jepsen_like.application.outputs.topics import TopicFollower
from jepsen_like.application.pipeline import Pipeline
from jepsen_like.application.processes.command import Command
from jepsen_like.application.processes.launcher import Launcher

MAX_REFRESH_PAUSE_S = 0.5
LATE_REPORT_S = 10.0
"""An input command may report a made id this long after the id has reached an output topic. The final analysis has no such limit."""


def late_report_s(source: Input) -> float:
    """Returns how long an input may be in the output before the run knows its id."""
    return 0.0 if source.command is None else LATE_REPORT_S


class Flow:
    """`outputs` is None if the user has named none. A refresh looks only at the ids whose input or output has changed."""

    def __init__(
        self, source: Input, outputs: Outputs | None, *, launcher: Launcher, watch: Watch, bootstrap: str, scratch: Path, faults_s: float
    ) -> None:
        self.input = source
        self.outputs = outputs
        self.appearances: dict[str, Sequence[Appearance]] = {}
        """What the outputs held at the latest refresh. It forgets the old ids when the watch forgets the old observations."""
        self.read_s = 0.0
        """When the reading of `appearances` began. A slow output command runs rarely, so that may be long ago."""
        self.oldest_missing_s = math.inf
        """When the oldest input was sent that must reach the output, and had not at the latest call of `take_unchecked_s`."""
        self.feeder = Feeder(source, bootstrap=bootstrap, start_command=self._start_input_command)
        self.pacer = Pacer(self.feeder, source, faults_s=faults_s)
        self.command_readers: list[CommandReader] = []
        self._launcher = launcher
        self._watch = watch
        self._judged: Sequence[FedInput] | None = None
        self._refreshes = Throttle(max_pause_s=MAX_REFRESH_PAUSE_S)
        self._expectation = expectation_of(outputs or Outputs())
        self._late_report_s = late_report_s(source)
        self._completed_s: dict[str, float] = {}
        """When each id whose expectation is met first reached the output."""
        self._arrived: dict[str, FedInput] = {}
        """The accepted inputs among the `appearances`."""
        self._newest_sent_s = -math.inf
        """When the newest input that has reached the output was sent."""
        self._oldest_change_s = math.inf
        self._refreshed_s = -math.inf
        self._complete_since_s = -math.inf
        self._last_leadership: Leadership | None = None
        self._changed_ids: set[str] = set()

        finder = self.feeder.ledger.finder
        self._begin_to_follow_topics()
        commands = outputs.commands_by_name if outputs else {}
        for number, (name, text) in enumerate(commands.items()):
            start = functools.partial(self._start_output_command, text)
            self.command_readers.append(CommandReader(name, start, finder, scratch / f"output-{number}", late_report_s=self._late_report_s))

    @property
    def expectation(self) -> Expectation:
        return self._expectation

    @expectation.setter
    def expectation(self, expectation: Expectation) -> None:
        self._expectation = expectation
        for record_id in list(self.appearances):
            self._update(record_id)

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
        """Ends the input and the commands in the background, and frees the memory for the final analysis."""
        self._begin_to_follow_topics()
        self.appearances = {}
        self._arrived = {}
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

    def pipeline_since(self, sent_s: float) -> Pipeline:
        """Like `pipeline`, for the inputs since a time whose batches are not forgotten. Later readings do not change the result."""
        assert self.outputs is not None
        inputs = self._inputs_since(sent_s)
        ids = [fed.id for fed in inputs]
        readers = self.command_readers
        return Pipeline(
            input=self.input,
            outputs=self.outputs,
            expectation=self.expectation,
            fed=inputs,
            command_readers=[Excerpt(reader.printout, ids) for reader in readers],
            printed_s={each: reader.first_seen_s[each] for reader in readers for each in ids if each in reader.first_seen_s},
            since_s=sent_s - self._late_report_s if self.feeder.ledger.has_made_ids else sent_s,
        )

    def take_unchecked_s(self) -> float:
        """Returns when the oldest input was sent that the output still lacked at the previous call, or that has changed since then."""
        oldest_s = min(self._oldest_change_s, self.oldest_missing_s)
        self._oldest_change_s = math.inf
        if self.outputs is not None and self.outputs.guarantee.forbids_loss:
            accepted = (fed for fed in self._inputs_since(oldest_s) if fed.accepted_s is not None)
            self.oldest_missing_s = min((fed.sent_s for fed in self.missing(accepted)), default=math.inf)
        return oldest_s

    # --- the progress so far

    def accepted(self) -> list[FedInput]:
        return [fed for fed in self.feeder.ledger.all() if fed.accepted_s is not None]

    def missing(self, inputs: Iterable[FedInput]) -> list[FedInput]:
        """Returns those of the inputs whose expectation is not met yet."""
        return [fed for fed in inputs if fed.id not in self._completed_s]

    def awaited(self, seen: Observations, logs: Logs) -> list[FedInput]:
        """Returns the accepted inputs that the output still lacks, as far as the application can read them.

        It cannot read those from before it began, or those that an unclean election has removed. The watch must have recalled all
        observations before the latest refresh.
        """
        start_offsets = start_offsets_of(seen)
        awaited = []
        for fed in self.missing(self.accepted()):
            records = [record for record in self._input_topics.sent(fed.id) if record.send.offset is not None]
            if records and all(logs.truncated_by(record.send) for record in records):
                continue
            if fed.id in self.appearances or not was_skipped(seen, fed, records, start_offsets):
                awaited.append(fed)
        if awaited:
            self.hurry()
        return awaited

    def completed_s(self, fed: FedInput) -> float | None:
        """Returns when an input first reached the output, or None if its expectation is not met."""
        return self._completed_s.get(fed.id)

    def last_absent_s(self, fed: FedInput) -> float:
        """Returns when the last reading began that lacked an input's output, or infinity if no command has printed it."""
        return min((reader.last_absent_s.get(fed.id, math.inf) for reader in self.command_readers), default=math.inf)

    def hurry(self) -> None:
        """Starts the output commands without their pause, because the run waits for their output."""
        for reader in self.command_readers:
            reader.hurry()

    def last_arrival_s(self, *, sent_until_s: float) -> float:
        """Returns when the latest of the inputs that were sent until a time first reached the output. Any thread may call it."""
        with self._watch.now():
            return max((self._arrival_s(fed.id) for fed in self._arrived.values() if fed.sent_s <= sent_until_s), default=-math.inf)

    def longest_delay_s(self, *, since_s: float) -> float:
        """Returns the longest time that one of the inputs since a time has needed to reach the output."""
        delays_s = [self._arrival_s(fed.id) - fed.sent_s for fed in self._arrived.values() if fed.sent_s >= since_s]
        return max([0.0, *delays_s])

    def exposures(self, seen: Observations, *, since_s: float) -> list[Exposure]:
        """Returns the moments at which one of the inputs since a time was committed before its output was acknowledged.

        The brokers see acknowledgements only for topics. With an output command, the run cannot know of such moments. It does not
        know of those from before `seen.complete_since_s` either.
        """
        if self.outputs is None or self.outputs.commands:
            return []
        self._search_topics(seen)
        ids = [fed.id for fed in self._inputs_since(since_s) if fed.accepted_s is not None]
        return list(find_exposures(seen, ids, inputs=self._input_topics, outputs=self._output_topics, expectation=self.expectation))

    def refresh(self) -> None:
        """Reads the outputs, and adjusts the input rate to the application's progress."""
        accepted_count = self.feeder.ledger.accepted_count
        # A command that fails shows nothing newer, however long the run waits for it.
        working_readers = [reader for reader in self.command_readers if reader.failure is None]
        read_s = min([time.time(), *(reader.read_s for reader in working_readers)])
        with self._watch.now() as seen:
            for record_id in self._take_changed_ids(seen):
                self._update(record_id)
            done_count = len(self._arrived)
            if self.outputs is None and self.pacer.is_measuring:
                uncommitted_count = _uncommitted_count(seen, Logs(seen))
                done_count = 0 if uncommitted_count is None else max(0, accepted_count - uncommitted_count)
        self.read_s = read_s
        behind_s = read_s - self._newest_sent_s if self._newest_sent_s > -math.inf else 0.0
        self.pacer.adjust(Progress(time.time(), accepted_count, done_count), behind_s=behind_s)
        if self.pacer.is_measuring:
            self.hurry()  # A pause between two readings would count as the application's delay, which extends every later limit.

    def _refresh_if_due(self) -> None:
        if self._refreshes.is_due:
            with self._refreshes.working():
                self.refresh()

    def _inputs_since(self, sent_s: float) -> list[FedInput]:
        return self.feeder.ledger.since(max(sent_s, self._complete_since_s + self._late_report_s))

    def _take_changed_ids(self, seen: Observations) -> set[str]:
        # The ledger comes first, so that the searches know each of these ids.
        accepted_ids = self.feeder.ledger.take_newly_accepted()
        self._search_topics(seen)
        changed_ids = self._changed_ids | accepted_ids
        self._changed_ids = set()

        if accepted_ids and self.feeder.ledger.has_made_ids:
            late_since_s = self._refreshed_s - self._late_report_s
            self._input_topics.search_again(since_s=late_since_s)
            changed_ids |= self._output_topics.search_again(since_s=late_since_s)
        self._refreshed_s = time.time()

        last_leadership = seen.leaderships[-1] if seen.leaderships else None
        changed_ids |= self._output_topics.decide(Outcomes(seen), has_new_leader=last_leadership is not self._last_leadership)
        self._last_leadership = last_leadership
        for reader in self.command_readers:
            changed_ids |= reader.take_changed_ids()
        return changed_ids

    def _search_topics(self, seen: Observations) -> None:
        """Searches the new batches, and forgets or recalls the old ones together with the watch."""
        if seen.complete_since_s < self._complete_since_s:
            self._begin_to_follow_topics()
            self._changed_ids = {fed.id for fed in self.feeder.ledger.all()}
        elif seen.complete_since_s > self._complete_since_s:
            self._input_topics.forget_all_but(seen.inputs)
            self._output_topics.forget_all_but(seen.sends)
            self.appearances = {each: found for each, found in self.appearances.items() if found[-1].at_s >= seen.complete_since_s}
            self._arrived = {each: fed for each, fed in self._arrived.items() if each in self.appearances}
        self._complete_since_s = seen.complete_since_s
        self._input_topics.follow(seen.inputs)
        self._output_topics.follow(seen.sends)

    def _begin_to_follow_topics(self) -> None:
        finder = self.feeder.ledger.finder
        self._input_topics = TopicFollower(finder)
        self._output_topics = TopicFollower(finder, self.outputs.topics if self.outputs else ())

    def _update(self, record_id: str) -> None:
        """Notes what the outputs hold of an id."""
        appearances = self._output_topics.appearances_of(record_id)
        for reader in self.command_readers:
            appearances += reader.printout.get(record_id, ())
        self.appearances.pop(record_id, None)
        self._arrived.pop(record_id, None)
        self._completed_s.pop(record_id, None)
        fed = self.feeder.ledger.accepted(record_id)
        if fed is not None:
            self._oldest_change_s = min(self._oldest_change_s, fed.sent_s)
        if not appearances:
            return
        self.appearances[record_id] = appearances
        if self.expectation.is_met_by(appearances):
            self._completed_s[record_id] = self._arrival_s(record_id)
        if fed is not None:
            self._arrived[record_id] = fed
            self._newest_sent_s = max(self._newest_sent_s, fed.sent_s)

    def _arrival_s(self, record_id: str) -> float:
        return min(appearance.at_s for appearance in self.appearances[record_id])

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
