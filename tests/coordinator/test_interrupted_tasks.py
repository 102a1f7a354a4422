"""No background task loses work when it is interrupted, at any of its steps.

A session lapse pauses a coordinator's tasks, and a loss of leadership cancels them. Each scenario runs with both. The last tests fail for a
new task that no scenario runs: add a scenario, or list its module in `OUTSIDE_COORDINATORS`.
"""

from __future__ import annotations

import ast
import re
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any, NamedTuple

import pytest

import raftkafka
from raftkafka.base.errors import ErrorCode
from raftkafka.base.ids import PartitionKey, TopicId
from raftkafka.base.scheduler import CooperativeScheduler
from raftkafka.coordinator.records import LogRecord, decode_batches
from raftkafka.coordinator.share_states import ShareKey, ShareStateRequest, StateApi
from raftkafka.coordinator.timers import Instant
from raftkafka.group.state import GroupState
from raftkafka.protocol.messages.consumer_group_describe import ConsumerGroupDescribeRequest
from raftkafka.protocol.messages.init_producer_id import InitProducerIdRequest
from raftkafka.protocol.messages.share_group_describe import ShareGroupDescribeRequest
from raftkafka.share.coordinator import ShareCoordinator
from raftkafka.share.states import ShareStates
from raftkafka.transaction.state import TransactionStates
from raftkafka.transaction.values import Producer
from tests.coordinator.fake_log import FakeLog
from tests.coordinator.fake_session import FakeSession
from tests.coordinator.interruptions import Run, finish, functions_called, interrupt_at_every_step, use_smallest_steps
from tests.group.consumer.classic_member import Classic
from tests.group.consumer.members import Member, orders, reconcile_all
from tests.group.share.test_members import Member as ShareMember
from tests.group.share.test_members import ShareWorld
from tests.transaction.world import ORDERS
from tests.transaction.world import World as TransactionWorld

pytestmark = pytest.mark.essential

HOUR_MS = 3_600_000
TOPIC_ID = TopicId(b"the-topic-id-16b")
PARTITIONS = [PartitionKey(TOPIC_ID, number) for number in range(4)]


@pytest.fixture(autouse=True)
def _smallest_steps(monkeypatch: pytest.MonkeyPatch) -> None:
    use_smallest_steps(monkeypatch)


class ShareStateWorld:
    """A share coordinator with the attributes that the other two worlds have."""

    def __init__(self) -> None:
        self.log, self.scheduler, self.session, self.now_ms = FakeLog(), CooperativeScheduler(), FakeSession(), 1_000
        self.coordinator = ShareCoordinator(
            log=self.log, partition_count=lambda: 1, scheduler=self.scheduler, commit_timeout_ms=5_000, **self.session.arguments()
        )
        self.coordinator.elected(0, 1, *self.time)
        finish(self.scheduler)

    @property
    def time(self) -> tuple[int, int]:
        return self.now_ms, self.now_ms

    def initialize(self, on_results: Callable[..., None] = lambda answers, instant: None) -> None:
        state_requests = dict.fromkeys(PARTITIONS, ShareStateRequest(state_epoch=1, start_offset=7))
        self.coordinator.handle_request(StateApi.INITIALIZE, "g", state_requests, on_results, Instant(*self.time))

    def states(self) -> dict[ShareKey, int]:
        shard = self.coordinator.active_shard(0, 1)
        assert shard is not None
        return {key: state.start_offset for key, state in shard.state.states.items()}


AnyWorld = ShareWorld | TransactionWorld | ShareStateWorld


def lapse(world: AnyWorld) -> None:
    """Lets the broker session lapse and expire for longer than any member's session timeout."""
    world.session.lapse(expired=True)
    world.coordinator.tick(*world.time)
    finish(world.scheduler)
    world.now_ms += 100_000
    world.session.renew()
    world.coordinator.tick(*world.time)


def reelect(world: AnyWorld) -> None:
    """The coordinator loses its partition, which cancels its tasks, and begins to load it again."""
    world.coordinator.resigned(0, *world.time)
    world.coordinator.elected(0, 1, *world.time)


class Scenario(NamedTuple):
    """A world with running tasks, and a function that returns their result."""

    world: AnyWorld
    result: Callable[[], object]
    expected: object
    retry: Callable[[], object] = lambda: None
    """Triggers the work again after a loss of leadership, if the new coordinator does not do so by itself."""


# --- groups


def classic_members(world: ShareWorld) -> list[Classic]:
    members = [Classic(world, cooperative=True) for _ in range(3)]
    for _ in range(5):
        for member in members:
            member.beat()
        world.advance(10)
    return members


def share_members(world: ShareWorld, count: int) -> list[ShareMember]:
    members = [ShareMember(world, f"s{number}", group="share") for number in range(count)]
    for member in members:
        member.beat("orders")
    world.respond()
    return members


def all_kinds_of_group() -> ShareWorld:
    world = ShareWorld()
    classic_members(world)
    for number in range(2):
        Member(world, f"m{number}", group="new").join()
    share_members(world, 2)
    world.commit_offset(5, group="simple")
    world.work()
    return world


def member_count(world: ShareWorld) -> int:
    table = world.coordinator.table("g")
    return sum(len(group.members) for groups in (table.classic_groups, table.consumers, table.shares) for group in groups.values())


def members_now_and_later(world: ShareWorld) -> tuple[int, int]:
    """Returns the member count soon and much later. This shows that no session timer is missing or overdue."""
    world.advance(1_000)
    now = member_count(world)
    world.advance(100_000)
    return now, member_count(world)


def load_groups() -> Scenario:
    world = all_kinds_of_group()
    reelect(world)
    return Scenario(world, lambda: (world.offset(group="simple"), members_now_and_later(world)), (5, (7, 0)))


def assign_consumer_group() -> Scenario:
    world = ShareWorld()
    members = [Member(world, f"m{number}", "orders", *(["clicks"] if number else [])) for number in range(3)]
    for member in members:
        member.join()
        world.work()
    world.topics.change("orders", 7)
    world.advance(2_000)
    members[0].beat()

    def result() -> object:
        reconcile_all(*members, rounds=15)
        return sorted(len(member.partitions) for member in members)

    return Scenario(world, result, [3, 3, 3])


def assign_ranges() -> Scenario:
    world = ShareWorld(group_consumer_assignors=("range",))
    members = [Member(world, f"m{number}") for number in range(2)]
    for member in members:
        member.join()

    def result() -> object:
        reconcile_all(*members, rounds=15)
        return [member.has for member in members]

    return Scenario(world, result, [orders(0, 1), orders(2, 3)])


def assign_share_group() -> Scenario:
    world = ShareWorld()
    members = share_members(world, 3)
    world.advance(2_000)
    members[0].beat()

    def result() -> object:
        for member in members * 2:
            world.advance(1_000)
            member.beat()
        return {partition for member in members for partition in member.reads}, all(member.reads for member in members)

    return Scenario(world, result, ({0, 1, 2, 3}, True))


def prepare_upgrade() -> Scenario:
    world = ShareWorld()
    classic_members(world)
    newcomer = Member(world, "new")
    newcomer.join()
    return Scenario(world, lambda: (newcomer.join(), member_count(world)), (ErrorCode.NONE, 4), retry=newcomer.join)


def finish_upgrade() -> Scenario:
    world = prepare_upgrade().world
    assert isinstance(world, ShareWorld)
    world.work()
    Member(world, "new").join()
    return Scenario(world, lambda: members_now_and_later(world), (4, 0))


def downgrade() -> Scenario:
    world = ShareWorld()
    old, newcomer = classic_members(world), Member(world, "new")
    newcomer.join()
    world.work()
    newcomer.join()
    for _ in range(4):
        world.advance(1_000)
        for member in old:
            member.beat()
        newcomer.confirm()
    world.work()
    newcomer.leave()

    def result() -> object:
        return list(world.coordinator.table("g").consumers), members_now_and_later(world)

    def retry() -> None:
        if world.coordinator.table("g").consumers:
            old[0].beat()

    return Scenario(world, result, ([], (3, 0)), retry=retry)


def with_offsets(**settings: Any) -> ShareWorld:
    world = ShareWorld(**settings)
    for group in "ab":
        for topic in ("orders", "clicks"):
            world.commit_offset(5, group=group, topic=topic)
    return world


def expire_offsets() -> Scenario:
    world = with_offsets(offsets_retention_minutes=1, offsets_retention_check_interval_ms=HOUR_MS)
    world.now_ms += HOUR_MS
    world.coordinator.tick(*world.time)
    return Scenario(world, lambda: world.coordinator.table("a").state.groups, {}, retry=lambda: world.advance(HOUR_MS))


def remove_offsets_of_deleted_topic() -> Scenario:
    world = with_offsets()

    def delete() -> None:
        world.coordinator.topics_deleted({"orders": world.topics.ids["orders"]}, *world.time)

    delete()
    return Scenario(world, lambda: (world.coordinator.table("a").state.offset_count, world.offset("clicks", group="b")), (2, 5), delete)


def describe_groups() -> Scenario:
    """Each response is complete or an error."""
    world = all_kinds_of_group()
    responses = [
        world.call(world.coordinator.consumer_group_describe, ConsumerGroupDescribeRequest(group_ids=["new"]), 1),
        world.call(world.coordinator.share_group_describe, ShareGroupDescribeRequest(group_ids=["share"]), 1),
    ]
    return Scenario(
        world, lambda: [len(each.value.groups[0].members) == 2 or each.value.groups[0].error_code > 0 for each in responses], [True] * 2
    )


# --- transactions and share states


def open_transactions(**settings: Any) -> TransactionWorld:
    world = TransactionWorld(**settings)
    for name in "abc":
        responses: list[Any] = []
        world.coordinator.init_producer_id(
            InitProducerIdRequest(transactional_id=name, transaction_timeout_ms=1_000), responses.append, *world.time
        )
        producer = Producer(responses[0].producer_id, responses[0].producer_epoch)
        world.coordinator.add_partitions(
            name, producer, [ORDERS], client_version=2, done=responses.append, now_ms=world.time[0], wall_ms=world.time[1]
        )
    return world


def statuses(world: TransactionWorld) -> list[str]:
    world.write_markers()
    shard = world.coordinator.active_shard(0, 1)
    assert shard is not None
    return [transaction.status.display_name for transaction in shard.state.transactions.values()]


def load_transactions() -> Scenario:
    """The transactions are decided, and the new coordinator has to send their markers."""
    world = open_transactions()
    world.advance(10_000)
    reelect(world)
    return Scenario(world, lambda: statuses(world), ["CompleteAbort"] * 3)


def abort_timed_out_transactions() -> Scenario:
    world = open_transactions()
    world.now_ms += 10_000
    world.coordinator.tick(*world.time)
    return Scenario(world, lambda: statuses(world), ["CompleteAbort"] * 3, retry=lambda: world.advance(10_000))


def expire_transactional_ids() -> Scenario:
    world = open_transactions(transactional_id_expiration_ms=1_000, transaction_remove_expired_transaction_cleanup_interval_ms=20_000)
    world.advance(10_000)
    world.write_markers()
    world.now_ms += 10_000
    world.coordinator.tick(*world.time)
    return Scenario(world, lambda: statuses(world), [], retry=lambda: world.advance(20_000))


def with_share_states() -> ShareStateWorld:
    world = ShareStateWorld()
    world.initialize()
    finish(world.scheduler)
    return world


def load_share_states() -> Scenario:
    world = with_share_states()
    reelect(world)
    return Scenario(world, world.states, {ShareKey("g", partition): 7 for partition in PARTITIONS})


def remove_share_states() -> Scenario:
    world = with_share_states()
    world.coordinator.topics_deleted([TOPIC_ID])
    return Scenario(world, world.states, {}, retry=lambda: world.coordinator.topics_deleted([TOPIC_ID]))


def write_share_states() -> Scenario:
    """There is one response, and it reports success for exactly the states that were written."""
    world = ShareStateWorld()
    responses: list[Any] = []
    world.initialize(lambda answers, instant: responses.append(answers))

    def result() -> object:
        written = {key.partition for key in world.states()}
        return [{key: (not respond.error_code) == (key in written) for key, respond in answers.items()} for answers in responses]

    return Scenario(world, result, [dict.fromkeys(PARTITIONS, True)])


SCENARIOS = (
    load_groups,
    assign_consumer_group,
    assign_ranges,
    assign_share_group,
    prepare_upgrade,
    finish_upgrade,
    downgrade,
    expire_offsets,
    remove_offsets_of_deleted_topic,
    describe_groups,
    load_transactions,
    abort_timed_out_transactions,
    expire_transactional_ids,
    load_share_states,
    remove_share_states,
    write_share_states,
)


@pytest.mark.slow
@pytest.mark.parametrize("interruption", [lapse, reelect])
@pytest.mark.parametrize("build", SCENARIOS)
def test_interrupted_task_loses_nothing(build: Callable[[], Scenario], interruption: Callable[[AnyWorld], None]) -> None:
    def start() -> Run:
        scenario = build()

        def interrupt() -> None:
            interruption(scenario.world)
            if interruption is reelect:
                finish(scenario.world.scheduler)
                scenario.retry()

        return Run(scenario.world.scheduler, interrupt, scenario.result)

    assert interrupt_at_every_step(start) == build().expected


@pytest.mark.parametrize(
    ("build", "state_type"), [(load_groups, GroupState), (load_transactions, TransactionStates), (load_share_states, ShareStates)]
)
def test_cancelled_finish_loading_can_be_repeated(build: Callable[[], Scenario], state_type: Any) -> None:
    entries, _ = decode_batches(build().world.log.read(0, 0, 1 << 20))
    records = [(entry.key, entry.value) for entry in entries if isinstance(entry, LogRecord)]

    def start() -> Run:
        state, scheduler = state_type(), CooperativeScheduler()
        state.load(records)
        task = scheduler.add(state.finish_loading())

        def restart() -> None:
            scheduler.cancel(task)
            scheduler.add(state.finish_loading())

        return Run(scheduler, restart, lambda: {name: value for name, value in vars(state).items() if isinstance(value, dict)})

    interrupt_at_every_step(start)


# --- coverage of all tasks

ROOT = Path(raftkafka.__file__).parent
PACKAGES = ("broker", "controller", "coordinator", "group", "metadata", "raft", "replication", "security", "share", "transaction")
TASK_TYPE = re.compile(r"CooperativeTask|Assigning|Iterator\[int\]|Generator\[int, .*")

OUTSIDE_COORDINATORS = {
    "broker.requests.group_request_throttle": "never cancelled",
    "broker.quorum.metadata_publisher": "cancelled only by a snapshot; tests/broker/test_metadata_replay.py does that at every step",
    "broker.quorum.metadata_replay": "part of the tasks of broker.quorum.metadata_publisher",
    "broker.replicas.damage_watch": "never cancelled",
    "replication.replica_manager": "never cancelled",
    "replication.transitions": "never cancelled",
}
"""Modules with tasks that only the end of the process interrupts, or whose work is obsolete when they are cancelled."""


def sources() -> Iterator[tuple[str, str]]:
    for package in PACKAGES:
        for path in sorted((ROOT / package).rglob("*.py")):
            yield ".".join(path.relative_to(ROOT).with_suffix("").parts), path.read_text()


def tasks_in(node: ast.AST, prefix: str = "") -> Iterator[str]:
    """Yields the qualified names of the functions that return a background task."""
    for child in ast.iter_child_nodes(node):
        if isinstance(child, ast.FunctionDef):
            if child.name != "__iter__" and child.returns is not None and TASK_TYPE.fullmatch(ast.unparse(child.returns)):
                yield prefix + child.name
            yield from tasks_in(child, f"{prefix}{child.name}.<locals>.")
        elif not isinstance(child, ast.ClassDef):
            yield from tasks_in(child, prefix)
        elif "Protocol" not in map(ast.unparse, child.bases):
            yield from tasks_in(child, f"{prefix}{child.name}.")


@pytest.mark.slow
def test_every_background_task_is_run_by_a_scenario() -> None:
    covered: set[str] = set()
    for build in SCENARIOS:
        # A generator that only runs while the scenario is set up is never interrupted, so it does not count.
        with functions_called(generators=False) as factories:
            scheduler = build().world.scheduler
        with functions_called(generators=True) as called:
            finish(scheduler)
        covered |= factories | called
    tasks = {f"{module}:{name}" for module, text in sources() if module not in OUTSIDE_COORDINATORS for name in tasks_in(ast.parse(text))}
    assert not tasks - covered, f"no scenario interrupts {sorted(tasks - covered)}"


def test_only_known_modules_cancel_tasks() -> None:
    assert [module for module, text in sources() if "scheduler.cancel(" in text] == [
        "broker.quorum.metadata_publisher",
        "coordinator.runtime",
    ]
