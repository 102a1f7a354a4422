"""Derives a case by five choices: a situation, an operation, the replicas that it hits, how the nodes stop and how they start.

Invariant: every write before the damage can be acknowledged, because enough replicas and a majority of the controllers are running.
"""

from __future__ import annotations

import random
from collections.abc import Callable, Mapping, Sequence
from typing import TypeVar

import attrs

from raftkafka.simulation.disk_cases.cases import (
    LOG_DIR,
    SECOND_LOG_DIR,
    TOPIC,
    TRANSACTION_STATE,
    Action,
    Backup,
    Case,
    Damage,
    DeleteRecords,
    EndTransaction,
    MoveLeader,
    MoveLogs,
    Operation,
    Place,
    Reassign,
    RestoreStrayLog,
    Shutdown,
    Start,
    Step,
    Stop,
    Undo,
    Wait,
    Write,
    WriteUncommitted,
)

T = TypeVar("T")

PRODUCERS = (0, 1)
OPERATIONS: Mapping[Operation, int] = {
    Operation.REMOVE: 20,
    Operation.SHORTEN: 8,
    Operation.SHORTEN_TO_BATCH: 6,
    Operation.FLIP_BIT: 12,
    Operation.FLIP_HEADER_BIT: 4,
    Operation.ZERO_HEADER: 3,
    Operation.ZERO_BLOCK: 4,
    Operation.COPY_BESIDE: 2,
    Operation.COPY_FROM_PEER: 6,
    Operation.COPY_OVER_FROM_PEER: 4,
    Operation.RESTORE: 16,
    Operation.RESTORE_OVER: 5,
    Operation.OVERLAP: 3,
    Operation.MOVE_AWAY: 7,
    Operation.MOVE_BESIDE: 3,
}
_FILES: Mapping[Place, int] = {
    Place.SEGMENT: 24,
    Place.SEGMENT_WITH_INDEXES: 6,
    Place.INDEX: 3,
    Place.TRANSACTION_INDEX: 4,
    Place.PRODUCER_SNAPSHOT: 3,
    Place.PARTITION_METADATA: 3,
    Place.PARTITION_CHECKPOINT: 3,
    Place.NODE_CHECKPOINT: 8,
    Place.METADATA_FILE: 5,
}
PLACES_TO_EDIT: Mapping[Place, int] = {**_FILES, Place.SEGMENT: 45, Place.PARTITION: 3, Place.METADATA_LOG: 1, Place.NODE: 1}
PLACES_TO_REMOVE: Mapping[Place, int] = {
    **_FILES,
    Place.SEGMENT_WITH_INDEXES: 20,
    Place.SEGMENT_WITH_ALL_SNAPSHOTS: 15,
    Place.PARTITION: 10,
    Place.METADATA_LOG: 3,
    Place.NODE: 5,
}
PLACES_TO_COPY: Mapping[Place, int] = {**_FILES, Place.SEGMENT: 10, Place.PARTITION: 25, Place.METADATA_LOG: 6, Place.NODE: 45}
SHUTDOWNS: Mapping[Shutdown, int] = {Shutdown.GRACEFUL: 4, Shutdown.KILL: 4, Shutdown.POWER_FAILURE: 2}
START_GAPS_MS = (0, 0, 300, 2_000, 6_000)
"""The longest gap exceeds a broker's session, so the controller has to decide without the nodes that start later."""
MAX_REPORT_DELAY_MS = 400
"""A follower can join the ISR within this time, and the session of its broker does not expire."""
CHECKPOINT_WAIT_MS = 5_500
"""A broker has then stored its high watermark. Before that, a kill can destroy the evidence of a commit, and the operator must decide."""

_IN_FIRST_DIRECTORY = (MoveLogs(directory=LOG_DIR), Action.WAIT_FOR_MOVES, Wait(duration_ms=500))
_FROM_PEER = (Operation.COPY_FROM_PEER, Operation.COPY_OVER_FROM_PEER)
_FROM_BACKUP = (Operation.RESTORE, Operation.RESTORE_OVER)
_REMOVALS = (Operation.REMOVE, Operation.MOVE_AWAY, Operation.MOVE_BESIDE, Operation.COPY_BESIDE)


def draw_case(seed: int) -> Case:
    """Returns the case of a seed."""
    rng = random.Random(f"{seed}/late-reports")
    chance = rng.random()
    if chance < 0.11:
        situation = _with_copied_hole if chance < 0.08 else _with_damaged_coordinator
        case = attrs.evolve(situation(_layout(seed, rng), rng), later_steps=_later_steps(rng))
        return attrs.evolve(case, report_delay_ms=MAX_REPORT_DELAY_MS)
    return attrs.evolve(draw_with_prompt_reports(seed), report_delay_ms=rng.choice((0, 0, MAX_REPORT_DELAY_MS)))


def draw_with_prompt_reports(seed: int) -> Case:
    """Returns the case of a seed, without the choices of `draw_case`."""
    rng = random.Random(f"{seed}/stale-leaders")
    chance = rng.random()
    situations = {0.12: _with_stale_leaders, 0.2: _with_restored_tail, 0.28: _with_former_files, 0.31: _below_min_isr}
    for limit, situation in situations.items():
        if chance < limit:
            return attrs.evolve(situation(_layout(seed, rng), rng), later_steps=_later_steps(rng))
    return draw_with_deletion(seed)


def draw_with_deletion(seed: int) -> Case:
    """Returns the case of a seed, without the choices of `draw_with_prompt_reports`."""
    rng = random.Random(f"{seed}/deletion")
    if rng.random() < 0.1:
        return attrs.evolve(_before_replay(_layout(seed, rng), rng), later_steps=_later_steps(rng))
    case = draw_with_sequel(seed)
    can_delete = _is_within_topic(case) and not case.is_compacted
    return _with_deletion(case, rng) if can_delete and rng.random() < 0.3 else case


def draw_with_sequel(seed: int) -> Case:
    """Returns the case of a seed, without the choices that can add DeleteRecords."""
    case = draw_outages(seed)
    rng = random.Random(f"{seed}/sequel")
    has_fixed_places = not any(isinstance(step, Reassign | RestoreStrayLog) or step is Action.FILL_DISKS for step in case.steps)
    chance = rng.random()
    if not (has_fixed_places and _is_within_topic(case)) or chance < 0.45:
        return case
    sequel = _then_restored if chance < 0.6 else rng.choice((_then_moved, _then_damaged_while_moving, _then_reassigned))
    return sequel(_case(case, [*case.steps, Action.RECOVER]), rng)


def draw_outages(seed: int) -> Case:
    """Returns the case of a seed without its sequel."""
    rng = random.Random(f"{seed}/disk-case")
    if random.Random(f"{seed}/late-commit").random() < 0.04:  # This choice has its own generator, so that saved seeds keep their cases.
        return attrs.evolve(_after_late_commit(_layout(seed, rng), rng), later_steps=_later_steps(rng))
    if random.Random(f"{seed}/live-leader").random() < 0.06:
        return attrs.evolve(_behind_running_leader(_layout(seed, rng), rng), later_steps=_later_steps(rng))
    situations: Mapping[Callable[[Case, random.Random], Case], int] = {
        _ordinary: 40,
        _during_reassignment: 16,
        _during_compaction: 14,
        _on_full_disks: 10,
        _after_retention: 10,
        _after_stray_log: 4,
        _with_diverging_log: 6,
    }
    situation = _weighted(situations, rng)
    layout = _layout(seed, rng)
    while len(layout.replicas) == 1 and situation is _with_diverging_log:
        layout = _layout(seed, rng)
    if situation in (_during_reassignment, _after_stray_log):
        layout = attrs.evolve(layout, node_count=max(layout.node_count, 3))
    case = attrs.evolve(situation(layout, rng), later_steps=_later_steps(rng))
    can_repeat = situation not in (_during_reassignment, _on_full_disks) and _is_within_topic(case)
    return _with_second_outage(case, rng) if can_repeat and rng.random() < 0.4 else case


def _layout(seed: int, rng: random.Random) -> Case:
    replication_factor = rng.choice((1, 2, 2, 3, 3))
    node_count = rng.choice((1, 1, 3)) if replication_factor == 1 else _weighted({3: 9, 5: 1}, rng)
    return Case(
        seed=seed,
        node_count=node_count,
        replicas=tuple(rng.sample(range(1, node_count + 1), replication_factor)),
        min_isr=rng.randint(1, min(2, replication_factor)),
        steps=(),
        transaction_versions=tuple(rng.choice((1, 2)) for _ in PRODUCERS),
        segment_bytes=rng.choice((1024, 1024, 2048)),
        fetch_bytes=rng.choice((600, 1 << 20, 1 << 20)),
        checkpoint_interval_ms=rng.choice((200, 60_000)),
    )


# The situations


def _ordinary(layout: Case, rng: random.Random) -> Case:
    damages = _damages(layout, rng)
    if random.Random(f"{layout.seed}/bounds").random() < 0.15:  # The broker must find the other damage without its main evidence.
        damages.append(Damage(node_id=damages[0].node_id, operation=Operation.REMOVE, place=Place.LOG_BOUNDS))
    elif _is_restored_partition(damages[0]) and random.Random(f"{layout.seed}/older-bounds").random() < 0.5:  # Or with false evidence.
        damages.append(attrs.evolve(damages[0], operation=Operation.RESTORE, place=Place.LOG_BOUNDS))
    steps = [*_history(layout, rng, damages), *_outage(layout, rng, damages)]
    is_undone = rng.random() < 0.2 and not _rolls_back_quorum(layout, damages)
    return _case(layout, steps + _undoing(damages, rng) if is_undone else steps)


def _is_restored_partition(damage: Damage) -> bool:
    return damage.operation in _FROM_BACKUP and damage.place is Place.PARTITION


def _rolls_back_quorum(layout: Case, damages: Sequence[Damage]) -> bool:
    """Returns whether most voters continue from a backup. They reuse Raft epochs, so their former files may return only as a whole."""
    restores = [each for each in damages if each.operation in _FROM_BACKUP]
    voters = {each.node_id for each in restores if each.place in (Place.NODE, Place.METADATA_LOG)}
    whole_nodes = {each.node_id for each in restores if each.place is Place.NODE}
    return len(voters) > layout.node_count // 2 and len(whole_nodes) < layout.node_count


def _during_reassignment(layout: Case, rng: random.Random) -> Case:
    """The damage hits old or new replicas during a slow reassignment, or the reassignment begins during the repair."""
    move = Reassign(node_ids=tuple(rng.sample(layout.node_ids, rng.randint(layout.min_isr, 3))))
    if rng.random() < 0.6:
        damages = _partition_damages(attrs.evolve(layout, replicas=tuple(sorted({*layout.replicas, *move.node_ids}))), rng)
        outage = _outage(layout, rng, damages, before_stops=(move, *_gap(rng.choice((100, 700, 1_500)))))
    else:
        damages = _partition_damages(layout, rng)
        outage = [*_outage(layout, rng, damages), Wait(duration_ms=1_500), move]
    return _case(layout, _without_power_failures([*_history(layout, rng, damages), Action.THROTTLE, *outage]))


def _behind_running_leader(layout: Case, rng: random.Random) -> Case:
    """A new or a damaged replica fetches from a leader that has written a batch itself, and has not noticed that it is corrupt now."""
    leader, other = rng.sample((1, 2, 3), 2)
    is_new = rng.random() < 0.6
    layout = attrs.evolve(layout, node_count=3, replicas=(leader,) if is_new else (leader, other), min_isr=1)
    # The later batches of a response can show that an earlier one is wrong, so the last one is the hardest.
    where = rng.choice((rng.random(), rng.uniform(0.97, 1)))
    flip = Damage(node_id=leader, operation=Operation.FLIP_UNCHECKED_BIT, place=Place.SEGMENT, which=rng.uniform(0.5, 1), where=where)
    steps = [*_history(layout, rng, ()), MoveLeader(node_id=leader), Write(batch_count=25), *_writes(rng)]
    if is_new:
        return _case(layout, [*steps, flip, Reassign(node_ids=(other,))])
    own = Damage(node_id=other, operation=Operation.FLIP_BIT, place=Place.SEGMENT, which=_which(rng), where=rng.random())
    return _case(layout, [*steps, Stop(node_ids=(other,), shutdown=Shutdown.GRACEFUL), own, flip, Start(node_ids=(other,))])


def _with_copied_hole(layout: Case, rng: random.Random) -> Case:
    """The followers lack the latest records, among which the leader gets a hole. They may have damage of their own to repair first."""
    leader, *followers = rng.sample(range(1, 6), rng.choice((2, 3)))
    layout = attrs.evolve(layout, node_count=5, replicas=(leader, *followers), min_isr=1)

    def damage(node_id: int, *operations: Operation, which: float) -> Damage:
        return Damage(node_id=node_id, operation=rng.choice(operations), place=Place.SEGMENT, which=which, where=rng.random())

    steps = [*_history(layout, rng, ()), MoveLeader(node_id=leader), *_stops(followers, rng), Action.WAIT_UNTIL_HEALTHY]
    steps += [Write(batch_count=30), *_writes(rng)]
    if rng.random() < 0.5:
        steps += [*_stops([leader], rng), damage(leader, Operation.FLIP_BIT, Operation.REMOVE, which=rng.uniform(0.6, 0.9))]
    else:  # The leader finds its damage only when a follower gets that far, which may be just after that follower's repair.
        steps += [damage(leader, Operation.FLIP_BIT, which=rng.uniform(0.6, 0.9))]
    for node_id in rng.sample(followers, rng.randint(len(followers) == 1, len(followers))):
        steps += [damage(node_id, Operation.FLIP_BIT, Operation.REMOVE, which=rng.uniform(0.2, 0.8))]
    return _case(layout, _without_power_failures([*steps, Start(node_ids=layout.replicas)]))


def _below_min_isr(layout: Case, rng: random.Random) -> Case:
    """The followers are down, and the end of the running leader's log is corrupted. Some of it is committed, and some is not.

    The follower that has stopped last is in the ELR, and returns first. Any other one would copy the hole, as the manual says.
    """
    leader, *followers = rng.sample(range(1, 6), rng.choice((2, 2, 3)))
    layout = attrs.evolve(layout, node_count=5, replicas=(leader, *followers), min_isr=2, segment_bytes=rng.choice((2048, 1 << 16)))
    steps = [*_history(layout, rng, ()), MoveLeader(node_id=leader), *_writes(rng)]
    for node_id in followers:
        steps += [*_stops([node_id], rng), Action.WAIT_UNTIL_HEALTHY]
    steps.append(WriteUncommitted(node_id=leader, batch_count=rng.choice((1, 4, 12)), isolates=False))
    for _ in range(rng.randint(1, 3)):
        operation = rng.choice((Operation.ZERO_BLOCK, Operation.ZERO_BLOCK, Operation.FLIP_BIT))
        steps.append(Damage(node_id=leader, operation=operation, place=Place.SEGMENT, which=0.99, where=rng.uniform(0.3, 1)))
    for node_id in reversed(followers):
        steps += [Start(node_ids=(node_id,)), Wait(duration_ms=rng.choice((300, 2_000)))]
    return _case(layout, _without_power_failures(steps))


def _with_damaged_coordinator(layout: Case, rng: random.Random) -> Case:
    """Every replica of the transaction coordinator's log loses a segment, so the others often have the records that the leader lacks."""
    steps = [*_history(layout, rng, ()), *_writes(rng), *_writes(rng), *_stops(layout.node_ids, rng)]
    for node_id in layout.replicas:
        which = rng.uniform(0.2, 0.8)
        steps.append(Damage(node_id=node_id, operation=Operation.REMOVE, place=Place.SEGMENT, topic=TRANSACTION_STATE, which=which))
    return _case(layout, _without_power_failures([*steps, Start(node_ids=layout.node_ids)]))


def _before_replay(layout: Case, rng: random.Random) -> Case:
    """Bits flip in the headers that one replica replays, because it truncates an uncommitted tail or was killed.

    The log has one segment, so that no producer snapshot of a roll covers the damage.
    """
    node_id = rng.choice(layout.replicas)
    layout = attrs.evolve(layout, segment_bytes=1 << 16)
    steps = [*_history(layout, rng, ()), *_writes(rng)]

    def flip(operation: Operation, place: Place = Place.SEGMENT) -> Damage:
        return Damage(node_id=node_id, operation=operation, place=place, where=rng.random())

    if len(layout.replicas) > layout.min_isr and rng.random() < 0.7:  # A start after a graceful shutdown verifies no batch.
        steps += [MoveLeader(node_id=node_id), WriteUncommitted(node_id=node_id, batch_count=1)]
        steps += [Stop(node_ids=(node_id,), shutdown=Shutdown.GRACEFUL), Action.WAIT_UNTIL_HEALTHY, Write(batch_count=1)]
        steps += [flip(rng.choice((Operation.FLIP_HEADER_BIT, Operation.FLIP_UNCHECKED_BIT)))]
    else:  # No repair replaces a deleted batch, so several flips do not hide each other.
        steps += [DeleteRecords(share=rng.uniform(0.5, 1)), Stop(node_ids=(node_id,), shutdown=Shutdown.KILL)]
        steps += [flip(Operation.FLIP_HEADER_BIT) for _ in range(rng.randint(1, 3))]
        steps += [flip(Operation.FLIP_BIT, Place.TRANSACTION_INDEX)]
    return _case(layout, [*steps, Start(node_ids=(node_id,))])


def _during_compaction(layout: Case, rng: random.Random) -> Case:
    """Every replica has every tombstone and marker before it stops, because the others may remove those while it is down."""
    backoff_ms = rng.choice((100, 1_000, 2_000))
    layout = attrs.evolve(layout, cleaner_backoff_ms=backoff_ms)
    damages = _partition_damages(layout, rng)
    steps = [*_history(layout, rng, damages), *(EndTransaction(producer=each, commits=rng.random() < 0.5) for each in PRODUCERS)]
    steps += [Write(batch_count=8), *[Write(batch_count=5), Write(batch_count=1, deletes_keys=True)] * 4, Write(batch_count=18)]
    if len(layout.replicas) > layout.min_isr and rng.random() < 0.7:  # The others remove tombstones that this replica still needs.
        cleaning = Wait(duration_ms=backoff_ms + 700)
        steps += [*_uncommitted_tail(layout, damages[0].node_id), *_stops([damages[0].node_id], rng)]
        steps += [cleaning, Write(batch_count=18), cleaning]
    stopped = sorted({damages[0].node_id, *_nodes_to_stop(layout, damages, rng)})
    return _case(layout, _without_power_failures([*steps, *_stops(stopped, rng), *damages, *_starts(stopped, rng)]))


def _on_full_disks(layout: Case, rng: random.Random) -> Case:
    damages = _partition_damages(layout, rng)
    return _case(layout, [*_history(layout, rng, damages), *_outage(layout, rng, damages, before_starts=(Action.FILL_DISKS,))])


def _after_retention(layout: Case, rng: random.Random) -> Case:
    """The operator puts expired segments back on stopped nodes. Other replicas may be damaged."""
    restored = rng.sample(layout.replicas, rng.randint(1, len(layout.replicas)))
    put_back = [Damage(node_id=node_id, operation=Operation.PUT_BACK, place=Place.PARTITION) for node_id in restored]
    damages = _partition_damages(layout, rng) if rng.random() < 0.5 else []
    steps = [*_history(layout, rng, ()), Backup(), Action.EXPIRE, *_writes(rng), *_stops(restored, rng), *put_back, *_starts(restored, rng)]
    return _case(layout, [*_without_power_failures(steps), Action.WAIT_UNTIL_HEALTHY, *_outage(layout, rng, damages)] if damages else steps)


def _after_stray_log(layout: Case, rng: random.Random) -> Case:
    damages = [damage for damage in _partition_damages(layout, rng) if damage.operation not in _FROM_BACKUP]
    restoration: list[Step] = [RestoreStrayLog(node_id=rng.choice(layout.replicas)), Action.WAIT_UNTIL_HEALTHY]
    return _case(layout, [*_history(layout, rng, ()), *restoration, *_writes(rng), *_outage(layout, rng, damages)])


def _with_diverging_log(layout: Case, rng: random.Random) -> Case:
    """Every replica loses the end of its log. One gets its files back after new records have reused their offsets."""
    operation = rng.choice((Operation.MOVE_AWAY, Operation.RESTORE))
    damages = [Damage(node_id=node_id, operation=operation, place=Place.PARTITION) for node_id in layout.replicas]
    steps = [*_history(layout, rng, damages), *_stops(layout.replicas, rng), *damages, *_starts(layout.replicas, rng), Action.RECOVER]
    steps += [Write(batch_count=rng.choice((1, 5, 30))), *_undoing([rng.choice(damages)], rng)]
    return _case(layout, _without_power_failures(steps))


def _after_late_commit(layout: Case, rng: random.Random) -> Case:
    """A leader commits its tail of an older epoch, and writes nothing. A replica that is down has an uncommitted tail of a newer epoch.

    This is figure 8 of the Raft paper. The other two replicas then return as copies, or with damage.
    """
    leader, diverged, follower = rng.sample(range(1, 6), 3)
    layout = attrs.evolve(layout, node_count=5, replicas=(leader, diverged, follower), min_isr=2)
    steps = [*_history(layout, rng, ()), MoveLeader(node_id=leader), Stop(node_ids=(follower,), shutdown=Shutdown.GRACEFUL)]
    for node_id in (leader, diverged):
        tail = WriteUncommitted(node_id=node_id, batch_count=rng.choice((1, 4, 12)))
        steps += [Action.WAIT_UNTIL_HEALTHY, tail, *_stops([node_id], rng)]
    steps += [Start(node_ids=(leader, follower)), Action.WAIT_UNTIL_HEALTHY, Wait(duration_ms=CHECKPOINT_WAIT_MS), Action.COMMIT_TAIL]
    steps += [*_stops([leader, follower], rng), Backup()]
    for node_id in (leader, follower):
        copy = Damage(node_id=node_id, operation=Operation.RESTORE, place=Place.NODE)
        damages = _partition_damages(attrs.evolve(layout, replicas=(node_id,)), rng)
        steps += rng.choice(([copy], [copy], damages))
    return _case(layout, _without_power_failures([*steps, *_starts(layout.replicas, rng)]))


def _with_restored_tail(layout: Case, rng: random.Random) -> Case:
    """A replica has truncated its uncommitted tail, and gets it back from a backup. The committed records may have an older epoch."""
    leader, diverged = rng.sample((1, 2, 3), 2)
    is_late_commit = rng.random() < 0.5
    layout = attrs.evolve(layout, node_count=3, replicas=(leader, diverged), min_isr=2 if is_late_commit else 1)
    steps = _history(layout, rng, ())
    if is_late_commit:
        steps += [MoveLeader(node_id=leader), Stop(node_ids=(diverged,), shutdown=Shutdown.GRACEFUL), Action.WAIT_UNTIL_HEALTHY]
        steps += [WriteUncommitted(node_id=leader, batch_count=rng.choice((1, 4))), *_stops([leader], rng)]
        steps += [Start(node_ids=(diverged,)), Action.WAIT_UNTIL_HEALTHY]
    else:
        steps += [MoveLeader(node_id=diverged)]
    steps += [WriteUncommitted(node_id=diverged, batch_count=rng.choice((1, 4, 12))), *_stops([diverged], rng), Backup()]
    steps += [Start(node_ids=(leader,))] if is_late_commit else []
    steps += [Action.WAIT_UNTIL_HEALTHY, Start(node_ids=(diverged,)), Action.WAIT_UNTIL_HEALTHY, Action.COMMIT_TAIL]
    steps += [Write(batch_count=rng.choice((1, 5, 25)))] if rng.random() < 0.6 else []
    restore = Damage(node_id=diverged, operation=Operation.RESTORE, place=Place.PARTITION)
    oldest = Damage(node_id=leader, operation=Operation.REMOVE, place=Place.SEGMENT_WITH_INDEXES)
    removals = [oldest] * rng.choice((0, rng.randint(1, 6)))
    outage = [*_stops(layout.replicas, rng), restore, *removals, *_starts(layout.replicas, rng)]
    if not removals and rng.random() < 0.6:  # The leader keeps running, so it remembers how far the follower had fetched.
        outage = [*_stops([diverged], rng), restore, Start(node_ids=(diverged,))]
    if rng.random() < 0.4:
        steps.append(DeleteRecords(share=rng.uniform(0.3, 1)))
    return _case(layout, _without_power_failures([*steps, Wait(duration_ms=CHECKPOINT_WAIT_MS), *outage]))


def _with_former_files(layout: Case, rng: random.Random) -> Case:
    """A replica's disk or directory is replaced, and the cluster continues. The operator then puts the former one back."""
    replicas = tuple(rng.sample((1, 2, 3), rng.choice((2, 3))))
    layout = attrs.evolve(layout, node_count=3, replicas=replicas, min_isr=rng.randint(1, 2))
    node_id = rng.choice(replicas)
    others = [each for each in replicas if each != node_id]
    removal = Damage(node_id=node_id, operation=Operation.MOVE_AWAY, place=rng.choice((Place.NODE, Place.NODE, Place.PARTITION)))
    steps = [*_history(layout, rng, ()), MoveLeader(node_id=rng.choice(replicas))]
    if len(replicas) > layout.min_isr:
        steps += _uncommitted_tail(layout, node_id)
    before = [*steps, *_stops([node_id], rng), removal]  # Only this stop may be a power failure, whose losses the others replace.
    steps = [Action.BRING_UP, *_writes(rng), MoveLeader(node_id=rng.choice(replicas)), *_writes(rng)]
    if rng.random() < 0.3:
        steps.append(DeleteRecords(share=rng.uniform(0.3, 1)))
    if len(replicas) == 2 and layout.min_isr == 1 and rng.random() < 0.5:  # Only the replaced files then have the last records.
        steps += [*_stops(others, rng), Action.WAIT_UNTIL_HEALTHY, *_writes(rng)]
    stopped = sorted({node_id, *rng.choice(((), others, layout.node_ids))})
    steps += [*_gap(rng.choice((0, CHECKPOINT_WAIT_MS))), *_stops(stopped, rng), Undo(node_ids=(node_id,)), *_starts(stopped, rng)]
    return _case(layout, [*before, *_without_power_failures(steps)])


def _with_stale_leaders(layout: Case, rng: random.Random) -> Case:
    """The replicas run one at a time, and the operator elects each of them. All their logs then diverge, before they meet again."""
    node_count, replication_factor = rng.choice(((3, 2), (3, 2), (5, 3)))
    replicas = tuple(rng.sample(range(1, node_count + 1), replication_factor))
    backoff_ms = rng.choice((None, None, 100))
    layout = attrs.evolve(layout, node_count=node_count, replicas=replicas, min_isr=1, cleaner_backoff_ms=backoff_ms)
    steps = _history(layout, rng, ())
    leader, *stale = rng.sample(replicas, len(replicas))
    for node_id in stale:
        steps += [*_stops([node_id], rng), Action.WAIT_UNTIL_HEALTHY, *_writes(rng)]
    for _ in range(rng.randint(1, 3)):
        steps += [*_lone_writes(layout, rng), *_stops([leader], rng)]
        leader = rng.choice([node_id for node_id in replicas if node_id != leader])
        steps += [Start(node_ids=(leader,)), Action.ELECT_STALE_REPLICA]
        steps += [Action.CONTINUE] if rng.random() < 0.3 else []
    steps += [*_lone_writes(layout, rng), *_starts([node_id for node_id in replicas if node_id != leader], rng)]
    return _case(layout, _without_power_failures(steps))


def _lone_writes(layout: Case, rng: random.Random) -> list[Step]:
    """Returns what happens to a leader without followers: it may get no records or many, and may delete or compact some."""
    batch_count = rng.choice((0, 1, 5, 30))
    steps: list[Step] = [Write(batch_count=batch_count)] if batch_count else []
    if not layout.is_compacted and rng.random() < 0.3:
        steps.append(DeleteRecords(share=rng.choice((rng.random(), rng.uniform(0.8, 1)))))
    return [*steps, *_gap(rng.choice((0, 700, CHECKPOINT_WAIT_MS)))]


def _with_second_outage(case: Case, rng: random.Random) -> Case:
    """New damage meets what the first recovery has left, such as accepted holes, stray logs and logs that were fetched again."""
    outage = _later_outage(case, rng)
    return _case(case, [*case.steps, Action.RECOVER, Write(batch_count=rng.choice((1, 5, 12))), *outage])


def _with_deletion(case: Case, rng: random.Random) -> Case:
    """Deletes records shortly before the first damage, or at any later step. No repair replaces what is below the log start offset."""
    first_damage = next((index for index, step in enumerate(case.steps) if isinstance(step, Damage)), len(case.steps))
    last_write = max(index for index, step in enumerate(case.steps[:first_damage]) if isinstance(step, Write))
    index = rng.choice((last_write + 1, rng.randint(first_damage, len(case.steps))))
    deletion = DeleteRecords(share=rng.choice((rng.random(), rng.uniform(0.8, 1))))
    return _case(case, [*case.steps[:index], deletion, *case.steps[index:]])


def _later_outage(case: Case, rng: random.Random) -> list[Step]:
    damages = [damage for damage in _partition_damages(case, rng) if damage.operation not in _FROM_BACKUP]
    stopped = sorted({*(damage.node_id for damage in damages), *_nodes_to_stop(case, damages, rng)})
    return _without_power_failures([*_stops(stopped, rng), *damages, *_starts(stopped, rng)])


# The sequels, which copy the logs that a recovery has left


def _then_moved(case: Case, rng: random.Random) -> Case:
    return _case(case, [*_IN_FIRST_DIRECTORY, *case.steps, MoveLogs(directory=SECOND_LOG_DIR), Action.WAIT_FOR_MOVES])


def _then_damaged_while_moving(case: Case, rng: random.Random) -> Case:
    move = [Action.THROTTLE, MoveLogs(directory=SECOND_LOG_DIR), *_gap(rng.choice((100, 700, 1_500)))]
    return _case(case, [*_IN_FIRST_DIRECTORY, *case.steps, *move, *_later_outage(case, rng)])


def _then_reassigned(case: Case, rng: random.Random) -> Case:
    node_ids = rng.sample(case.node_ids, rng.randint(case.min_isr, min(3, case.node_count)))
    return _case(case, [*case.steps, Reassign(node_ids=tuple(node_ids))])


def _then_restored(case: Case, rng: random.Random) -> Case:
    """One replica becomes a stray log, and the only copy of its records. It may be damaged again before the operator restores it."""
    node_id = rng.choice(case.replicas)
    damages = _partition_damages(attrs.evolve(case, replicas=(node_id,)), rng) if rng.random() < 0.5 else []
    restoration = RestoreStrayLog(node_id=node_id, damages=tuple(each for each in damages if each.operation not in _FROM_BACKUP))
    return _case(case, [*case.steps, Action.CONTINUE, restoration])


def _is_within_topic(case: Case) -> bool:
    """Returns whether a case harms nothing but the files of the topic."""
    return not case.has_power_failure and all(map(_hits_topic, (step for step in case.steps if isinstance(step, Damage))))


def _hits_topic(damage: Damage) -> bool:
    return damage.topic == TOPIC and damage.place.is_in_partition


def _case(layout: Case, steps: Sequence[Step]) -> Case:
    return attrs.evolve(layout, steps=tuple(steps))


def _without_power_failures(steps: Sequence[Step]) -> list[Step]:
    """Replaces power failures with kills, where `replicas.py` cannot tell which losses they explain."""
    return [
        attrs.evolve(step, shutdown=Shutdown.KILL) if isinstance(step, Stop) and step.shutdown is Shutdown.POWER_FAILURE else step
        for step in steps
    ]


# The data


def _history(layout: Case, rng: random.Random, damages: Sequence[Damage]) -> list[Step]:
    """Returns writes in three leader epochs or more. They include a committed and an aborted transaction, and leave one open."""
    first, second = rng.sample(PRODUCERS, 2)
    parts = [
        [*_transaction(first, rng, commits=False), *_writes(rng)],
        [*_transaction(rng.choice(PRODUCERS), rng, commits=True), *_writes(rng)],
        _writes(rng),
    ]
    rng.shuffle(parts)
    leader = layout.replicas[0]
    steps: list[Step] = list(parts[0])
    backup_before = rng.choice(parts[1:]) if any(damage.operation in _FROM_BACKUP for damage in damages) else None
    for part in parts[1:]:
        followers = [node_id for node_id in layout.replicas if node_id != leader]
        if followers:
            leader = rng.choice(followers)
            steps.append(MoveLeader(node_id=leader))
        if not followers or rng.random() < 0.15:
            steps += _restart((rng.choice(layout.replicas),))
        if part is backup_before:
            steps += _backup(layout, rng)
        steps += part
    return [*steps, Write(batch_count=1, producer=second), Wait(duration_ms=rng.choice((0, 700)))]


def _transaction(producer: int, rng: random.Random, *, commits: bool) -> list[Step]:
    return [
        Write(batch_count=rng.randint(1, 2), producer=producer),
        Write(batch_count=rng.randint(1, 2)),
        EndTransaction(producer=producer, commits=commits),
    ]


def _writes(rng: random.Random) -> list[Step]:
    steps: list[Step] = [Write(batch_count=rng.randint(1, 3))]
    for _ in range(rng.randint(1, 2)):
        producer = rng.choice(PRODUCERS)
        steps.append(Write(batch_count=rng.randint(1, 2), producer=producer))
        if rng.random() < 0.6:
            steps.append(EndTransaction(producer=producer, commits=rng.random() < 0.5))
    return steps


def _restart(node_ids: tuple[int, ...], *meanwhile: Step) -> list[Step]:
    return [Stop(node_ids=node_ids, shutdown=Shutdown.GRACEFUL), *meanwhile, Start(node_ids=node_ids), Action.WAIT_UNTIL_HEALTHY]


def _backup(layout: Case, rng: random.Random) -> list[Step]:
    """Returns a backup of stopped nodes, a snapshot of running ones, or a slow copy during which the data and the metadata change."""
    kind = rng.choice(("stopped", "snapshot", "slow"))
    if kind == "stopped":
        return _restart(layout.node_ids, Backup())
    if kind == "snapshot":
        return [Backup()]
    moves = [MoveLeader(node_id=node_id) for node_id in layout.replicas[:2]]
    return [Backup(share=round(rng.uniform(0.1, 0.9), 2)), *moves, *_writes(rng), Backup()]


def _later_steps(rng: random.Random) -> tuple[Step, ...]:
    """Each producer continues its open transaction, if it has one, and then runs more. At least one of them commits."""
    steps: list[Step] = []
    for producer in rng.sample(PRODUCERS, len(PRODUCERS)):
        for commits in rng.choice(((True, False), (False, True), (True,))):
            steps += [Write(batch_count=1, producer=producer), EndTransaction(producer=producer, commits=commits)]
    return (*steps, Write(batch_count=2))


# The operation, and the replicas that it hits


def _damages(layout: Case, rng: random.Random) -> list[Damage]:
    hit = rng.sample(layout.replicas, rng.randint(1, len(layout.replicas)))
    first = _damage(hit[0], layout, rng)
    if not first.place.is_in_partition and len(hit) == len(layout.replicas) and rng.random() < 0.5:
        hit += [node_id for node_id in layout.node_ids if node_id not in hit]
    damages = [first]
    likeness = rng.choice(("same", "same", "other position", "other operation"))
    for node_id in hit[1:]:
        if likeness == "other operation" or node_id == first.peer_id:
            damages.append(_damage(node_id, layout, rng))
        elif likeness == "other position":
            damages.append(attrs.evolve(first, node_id=node_id, which=_which(rng), where=rng.random()))
        else:
            damages.append(attrs.evolve(first, node_id=node_id))
    if rng.random() < 0.15:
        damages.append(_damage(rng.choice(hit), layout, rng))
    return damages


def _partition_damages(layout: Case, rng: random.Random) -> list[Damage]:
    """Returns damage inside the topic's directories. A compacted log gets no older files, which would bring deleted keys back."""
    excluded = (*_FROM_BACKUP, *_FROM_PEER, Operation.OVERLAP) if layout.is_compacted else ()
    while True:
        damages = _damages(layout, rng)
        if all(_hits_topic(each) and each.operation not in excluded for each in damages):
            return damages


def _damage(node_id: int, layout: Case, rng: random.Random) -> Damage:
    peers = [each for each in layout.replicas if each != node_id]
    operation = _weighted({each: weight for each, weight in OPERATIONS.items() if peers or each not in _FROM_PEER}, rng)
    return Damage(
        node_id=node_id,
        operation=operation,
        place=_weighted(_places_for(operation), rng),
        topic=TRANSACTION_STATE if rng.random() < 0.1 else TOPIC,
        which=_which(rng),
        where=rng.random(),
        peer_id=rng.choice(peers) if operation in _FROM_PEER else None,
    )


def _places_for(operation: Operation) -> Mapping[Place, int]:
    if operation is Operation.OVERLAP:
        return {Place.SEGMENT: 1}
    if operation in (*_FROM_PEER, *_FROM_BACKUP):
        return PLACES_TO_COPY
    return PLACES_TO_REMOVE if operation in _REMOVALS else PLACES_TO_EDIT


def _which(rng: random.Random) -> float:
    """Prefers the oldest file, which an operator deletes to free the disk, and the newest one."""
    return rng.choice((0.0, 0.999, rng.random(), rng.random(), rng.random()))


# How the nodes stop, and the order of their starts


def _outage(
    layout: Case, rng: random.Random, damages: Sequence[Damage], *, before_stops: Sequence[Step] = (), before_starts: Sequence[Step] = ()
) -> list[Step]:
    """Returns the damage, with the stops before it and the starts after it."""
    steps: list[Step] = []
    stale = _stale_replicas(layout, rng)
    for count, node_id in enumerate(stale, start=1):
        stop = (Stop(node_ids=(node_id,), shutdown=_weighted(SHUTDOWNS, rng)), Action.WAIT_UNTIL_HEALTHY)
        can_write = len(layout.replicas) - count >= layout.min_isr
        steps += [*_uncommitted_tail(layout, node_id), *stop, *_writes(rng)] if can_write else stop
    if any(isinstance(step, WriteUncommitted) for step in steps):
        damages = [*_lost_ends(layout, stale), *damages]
    stopped = [node_id for node_id in _nodes_to_stop(layout, damages, rng) if node_id not in stale]
    return [*steps, *before_stops, *_stops(stopped, rng), *damages, *before_starts, *_starts([*stale, *stopped], rng)]


def _stale_replicas(layout: Case, rng: random.Random) -> list[int]:
    """Returns the replicas that stop early."""
    most = min(len(layout.replicas) - 1, layout.node_count // 2)
    return rng.sample(layout.replicas, rng.randint(1, most)) if most and rng.random() < 0.4 else []


def _uncommitted_tail(layout: Case, node_id: int) -> list[Step]:
    """May let a replica lead and append uncommitted batches before it stops early. The later writes then make its log diverge."""
    batch_count = random.Random(f"{layout.seed}/tail/{node_id}").choice((0, 1, 4, 12, 12))
    return [MoveLeader(node_id=node_id), WriteUncommitted(node_id=node_id, batch_count=batch_count)] if batch_count else []


def _lost_ends(layout: Case, stale: Sequence[int]) -> list[Damage]:
    """May remove the newest segments of the other replicas. Other damage rarely makes a diverged log look like the best one."""
    segment_count = random.Random(f"{layout.seed}/ends").choice((0, 0, 1, 2))
    others = [node_id for node_id in layout.replicas if node_id not in stale] * segment_count
    return [Damage(node_id=node_id, operation=Operation.REMOVE, place=Place.SEGMENT, which=0.999) for node_id in others]


def _nodes_to_stop(layout: Case, damages: Sequence[Damage], rng: random.Random) -> list[int]:
    hit = sorted({damage.node_id for damage in damages})
    some = [node_id for node_id in layout.node_ids if rng.random() < 0.4]
    return list(_weighted({layout.node_ids: 5, layout.replicas: 1}, rng) if rng.random() < 0.6 else rng.choice((hit, hit, some, [])))


def _stops(node_ids: Sequence[int], rng: random.Random) -> list[Step]:
    if not node_ids:
        return []
    if rng.random() < 0.5:
        return [Stop(node_ids=tuple(node_ids), shutdown=_weighted(SHUTDOWNS, rng))]
    steps: list[Step] = []
    for node_id in rng.sample(node_ids, len(node_ids)):
        steps += [Stop(node_ids=(node_id,), shutdown=_weighted(SHUTDOWNS, rng)), *_gap(rng.choice((0, 0, 300, 4_000)))]
    return steps


def _starts(node_ids: Sequence[int], rng: random.Random) -> list[Step]:
    steps: list[Step] = []
    for node_id in rng.sample(node_ids, len(node_ids)):
        steps += [*_gap(rng.choice(START_GAPS_MS) if steps else 0), Start(node_ids=(node_id,))]
        if rng.random() < 0.15:  # The node is still opening its logs, or has just found the damage.
            steps += [Wait(duration_ms=rng.randint(1, 6)), Stop(node_ids=(node_id,), shutdown=Shutdown.KILL), Start(node_ids=(node_id,))]
    return steps


def _undoing(damages: Sequence[Damage], rng: random.Random) -> list[Step]:
    """Returns the steps of an operator who regrets the damage, after the nodes have had time to notice it."""
    hit = sorted({damage.node_id for damage in damages})
    stop = Stop(node_ids=tuple(hit), shutdown=rng.choice((Shutdown.GRACEFUL, Shutdown.KILL)))
    return [Wait(duration_ms=rng.choice((1_000, 6_000))), Action.READ, stop, Undo(node_ids=stop.node_ids), *_starts(hit, rng)]


def _gap(duration_ms: int) -> list[Step]:
    return [Wait(duration_ms=duration_ms)] if duration_ms else []


def _weighted(weights: Mapping[T, int], rng: random.Random) -> T:
    return rng.choices(list(weights), list(weights.values()))[0]
