"""The share coordinator: which partition of `__share_group_state` a share-partition belongs to, and the answer of each of its APIs.

An answer leaves when all that it rests on is committed. States of topics that are deleted go with them.
"""

from __future__ import annotations

import contextlib
from collections import Counter
from collections.abc import Callable, Collection, Mapping, Sequence

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.failures import Failures
from raftkafka.base.ids import PartitionKey, TopicId
from raftkafka.base.observed import Observed
from raftkafka.base.rules import NO_RULES, Rules
from raftkafka.base.slices import Slices, Work
from raftkafka.coordinator.partitions import partition_for
from raftkafka.coordinator.records import KeyValue, LogEntry, LogRecord
from raftkafka.coordinator.refusals import client_error
from raftkafka.coordinator.runtime import CoordinatorLog, CoordinatorRuntime, ShardHandle
from raftkafka.coordinator.share_states import SHARE_STATE_TOPIC, Answered, Questions, ShareKey, StateAnswer, StateApi, StateQuestion
from raftkafka.coordinator.timers import Instant
from raftkafka.share.decisions import decide
from raftkafka.share.state_records import state_record
from raftkafka.share.states import ShareStates

LOOK_US = 2
"""About how long it takes to see whether a state is of a topic that is gone."""
US_PER_ANSWER = 150
"""About how long it takes to decide on one share-partition, and to write what becomes of it."""


def _nothing(error: ApiError | None, instant: Instant) -> None:
    """For a record whose commit nobody waits for."""


class ShareShard:
    """Implements `coordinator.runtime.Shard`."""

    def __init__(self, handle: ShardHandle) -> None:
        self.state = ShareStates()
        self._handle = handle

    def load(self, records: Sequence[KeyValue]) -> None:
        """See `ShareStates.load`."""
        self.state.load(records)

    def load_transactional(self, entries: Sequence[LogEntry]) -> None:
        """No state is part of a transaction."""

    def replay(self, entry: LogEntry) -> None:
        """See `ShareStates.replay`."""
        if isinstance(entry, LogRecord):
            self.state.replay(entry)

    def committed(self, high_watermark: int) -> None:
        """Answers wait for it by themselves."""

    def begin(self, instant: Instant) -> Work:
        """Nothing is due by itself."""
        yield from self.state.finish_loading()
        if self.state.unreadable_count:
            self._handle.observe("share-records-unreadable", count=self.state.unreadable_count)

    def release_parked(self, instant: Instant) -> None:
        """Requests only wait for commits, and the runtime releases those."""

    def end(self, instant: Instant) -> None:
        """Who waits is told by the runtime."""

    def forget(self) -> Work:
        """A state is small, and there is one for each partition of a group."""
        self.state.states.clear()
        yield LOOK_US

    def ask(
        self, api: StateApi, key: ShareKey, question: StateQuestion, done: Callable[[StateAnswer, Instant], None], instant: Instant
    ) -> None:
        """Answers when it is committed. Raises `ApiError` when the log refuses, and nothing has changed."""
        known = self.state.states.get(key)
        decision = decide(api, known, question, instant.wall_ms)

        def committed(error: ApiError | None, later: Instant) -> None:
            done(decision.answer if error is None else _refused(error), later)

        if decision.state is known:
            self._handle.after_commit(committed, instant)
        else:
            self._handle.append([state_record(key, decision.state)], committed, instant)

    def remove_topics(self, topics: Collection[TopicId]) -> Work:
        """These topics are gone, and so are the states of their partitions."""
        for key in list(self.state.states):
            if key.partition.topic_id in topics and key in self.state.states:
                with contextlib.suppress(ApiError):  # it stays then, and nobody asks for it
                    self._handle.append([state_record(key, None)], _nothing, self._handle.now())
            yield LOOK_US

    def work_on(self, work: Work) -> None:
        """Does what is long in slices."""
        self._handle.work_on(work)


class ShareCoordinator:
    """The share-partitions whose partitions of `__share_group_state` this node leads."""

    def __init__(
        self,
        *,
        log: CoordinatorLog,
        partition_count: Callable[[], int],
        slices: Slices,
        commit_timeout_ms: int,
        session_lost: Callable[[int], bool] = lambda now_ms: False,
        session_expired: Callable[[int], bool] = lambda now_ms: False,
        disabled_rules: Rules = NO_RULES,
        failures: Failures | None = None,
    ) -> None:
        """`partition_count`: of `__share_group_state`, 0 while there is no such topic."""
        self._partition_count = partition_count
        self.write_times_ms: Counter[int] = Counter()
        """How often a state was written, by how long it took until that was committed."""
        self._runtime = CoordinatorRuntime(
            topic=SHARE_STATE_TOPIC,
            log=log,
            open_shard=ShareShard,
            slices=slices,
            commit_timeout_ms=commit_timeout_ms,
            session_lost=session_lost,
            session_expired=session_expired,
            disabled_rules=disabled_rules,
            failures=failures,
        )

    # --- the node's side

    def elected(self, partition: int, leader_epoch: int, now_ms: int, wall_ms: int) -> None:
        """This node leads the partition of `__share_group_state`."""
        self._runtime.elected(partition, leader_epoch, Instant(now_ms, wall_ms))

    def resigned(self, partition: int, now_ms: int, wall_ms: int) -> None:
        """This node does not lead the partition any more."""
        self._runtime.resigned(partition, Instant(now_ms, wall_ms))

    def high_watermark_advanced(self, partition: int, high_watermark: int, now_ms: int, wall_ms: int) -> None:
        """Answers what waited for it."""
        self._runtime.high_watermark_advanced(partition, high_watermark, Instant(now_ms, wall_ms))

    def tick(self, now_ms: int, wall_ms: int) -> None:
        """Runs what is due."""
        self._runtime.tick(Instant(now_ms, wall_ms))

    def next_deadline_ms(self) -> int:
        """When `tick` has something to do at the earliest."""
        return self._runtime.next_deadline_ms()

    def drain(self) -> list[Observed]:
        """What happened since the last call."""
        return self._runtime.drain()

    def topics_deleted(self, topics: Collection[TopicId]) -> None:
        """Removes the states of their partitions. A coordinator that loads just now keeps them: nobody asks for them any more."""
        for shard in self._runtime.active_shards():
            shard.work_on(shard.remove_topics(topics))

    def active_shard(self, partition: int, leader_epoch: int) -> ShareShard | None:
        """The states of a partition, if this node coordinates them in this epoch; for who checks invariants."""
        return self._runtime.active(partition, leader_epoch)

    @property
    def load_times_ms(self) -> Mapping[int, int]:
        """How often a partition was loaded since the node started, by how long that took."""
        return self._runtime.load_times_ms

    # --- the APIs

    def ask(self, api: StateApi, group_id: str, questions: Questions, answered: Answered, instant: Instant) -> None:
        """The five APIs; NOT_COORDINATOR for a share-partition that another node coordinates. Many are worked on in slices."""
        answers: dict[PartitionKey, StateAnswer] = {}

        def done(partition: PartitionKey, answer: StateAnswer, later: Instant) -> None:
            answers[partition] = answer
            if len(answers) == len(questions):
                answered(answers, later)

        def ask_all() -> Work:
            for partition, question in questions.items():
                now = max(instant, self._runtime.now)
                try:
                    self._ask_one(api, ShareKey(group_id, partition), question, done, now)
                except ApiError as error:
                    done(partition, _refused(error), now)
                yield US_PER_ANSWER

        if not questions:
            answered({}, instant)
        self._runtime.tell(ask_all())

    def _ask_one(
        self,
        api: StateApi,
        key: ShareKey,
        question: StateQuestion,
        done: Callable[[PartitionKey, StateAnswer, Instant], None],
        instant: Instant,
    ) -> None:
        count = self._partition_count()
        if not count:
            raise ApiError(ErrorCode.COORDINATOR_NOT_AVAILABLE)

        def answer(said: StateAnswer, later: Instant) -> None:
            if api is StateApi.WRITE:
                self.write_times_ms[later.now_ms - instant.now_ms] += 1
            done(key.partition, said, later)

        self._runtime.operate(partition_for(str(key), count), lambda shard: shard.ask(api, key, question, answer, instant), instant)


def _refused(error: ApiError) -> StateAnswer:
    return StateAnswer(error_code=client_error(error), error_message=error.message or None)


def answers_for(questions: Questions, error: ApiError) -> Mapping[PartitionKey, StateAnswer]:
    """The same refusal for each share-partition."""
    return dict.fromkeys(questions, _refused(error))
