"""The facts about the inputs and the outputs of a run, which the verdict and the diagnosis both read."""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence

import attrs

from jepsen_like.application.inputs.ids import IdFinder
from jepsen_like.application.inputs.ledger import FedInput
from jepsen_like.application.inputs.settings import Input
from jepsen_like.application.logs import Logs
from jepsen_like.application.observations import Observations, Partition
from jepsen_like.application.outputs.appearances import OutputReader, appearances_in
from jepsen_like.application.outputs.expectation import Expectation
from jepsen_like.application.outputs.settings import Outputs
from jepsen_like.application.outputs.topics import SentRecord, TopicReader


@attrs.frozen(kw_only=True)
class Pipeline:
    """What the run has fed and expects, and what it has read by other means than the brokers' captures."""

    input: Input
    outputs: Outputs
    expectation: Expectation
    fed: Sequence[FedInput]
    command_readers: Sequence[OutputReader] = ()
    printed_s: Mapping[str, float] = attrs.field(factory=dict)
    """When an output command first printed each id, even if it does not print the id any more."""
    since_s: float = -math.inf
    """No batch from before this time contains one of the inputs."""


class Traces:
    """Where each id is, in the input topics and in the outputs."""

    def __init__(self, seen: Observations, logs: Logs, pipeline: Pipeline) -> None:
        self.pipeline = pipeline
        self.finder = IdFinder(fed.id for fed in pipeline.fed)
        self.fed = {fed.id: fed for fed in pipeline.fed}
        self._logs = logs
        inputs = (send for send in seen.inputs if send.at_s >= pipeline.since_s)
        sends = (send for send in seen.sends if send.at_s >= pipeline.since_s)
        self._input_topics = TopicReader(self.finder, inputs)
        self._output_topics = TopicReader(self.finder, sends, pipeline.outputs.topics)
        self.appearances = appearances_in([self._output_topics, *pipeline.command_readers], logs)

    def was_produced(self, record_id: str) -> bool:
        """Whether the brokers have seen the input. They have not if it went elsewhere, or if its encoding hides the id."""
        return bool(self._input_topics.sent(record_id))

    def input_records(self, record_id: str) -> list[SentRecord]:
        """Returns the stored records of an input, in the order in which they were sent."""
        return self._input_topics.stored(record_id, self._logs)

    def partition_of(self, record_id: str) -> Partition | None:
        """Returns the partition in which an input was first stored, or None if the brokers have not seen it."""
        records = self.input_records(record_id)
        return records[0].send.partition if records else None

    def output_attempts(self, record_id: str) -> list[SentRecord]:
        """Returns every attempt to write the id to an output topic, whether or not the brokers kept it."""
        return self._output_topics.sent(record_id)
