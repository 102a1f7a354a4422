"""Parsing and generation of fault plans, and the effect of each kind of fault on a cluster."""

from __future__ import annotations

import random

import attrs
import pytest
from hypothesis import given
from hypothesis import strategies as st

from raftkafka.faults import kinds
from raftkafka.faults.kinds import InvalidFault, Runtime, kinds_of
from raftkafka.faults.parser import CLIENT_LINK_KINDS
from raftkafka.simulation.cluster_queries import newest_image, partitions_of, running_nodes
from raftkafka.simulation.faults import ACTIONS, Fault, FaultPlan, FaultSettings, draw_plan
from raftkafka.simulation.faults.draw import GENERAL_KINDS
from raftkafka.simulation.network import NetworkSettings
from raftkafka.simulation.profiles import Profile, load_profile
from raftkafka.simulation.run import run_seed
from raftkafka.simulation.script import parse_script
from raftkafka.simulation.world import CLIENT_PORT, CONTROLLER_PORT, World

pytestmark = pytest.mark.essential

ALL = FaultSettings(kinds=tuple(kinds_of(Runtime.SIMULATOR)), kind_share=1.0, mean_interval_ms=300)
FIVE = tuple(f"n{number}" for number in range(1, 6))


@given(st.integers(0, 10**6))
def test_plan_round_trips_through_text(seed: int) -> None:
    plan = draw_plan(random.Random(seed), ALL, FIVE)
    assert FaultPlan.parse(str(plan)) == plan


def test_every_fault_kind_has_an_action() -> None:
    assert set(ACTIONS) == set(kinds_of(Runtime.SIMULATOR))
    assert set(GENERAL_KINDS) <= set(ACTIONS)
    assert all(kind.amount.choices for kind in kinds_of(Runtime.SIMULATOR).values() if kind.amount)


def test_random_refusals_name_the_ports_of_simulated_nodes() -> None:
    amount = kinds.KINDS["refuse"].amount
    assert amount is not None and set(amount.choices) == {0, CLIENT_PORT, CONTROLLER_PORT}


@pytest.mark.parametrize(
    ("text", "meaning"),
    [
        ("kill 2", "kill n2"),
        ("slow-disk n1", "slow-disk n1 50 ms"),
        ("slow-disk n1 0", "slow-disk n1 0 ms"),
        ("slow-disk n1 5000", "slow-disk n1 5000 ms"),
        ("clock-skew n1 +5_000 ms", "clock-skew n1 5000 ms"),
        ("disk-full n1", "disk-full n1"),
        ("isolate-leader all", "isolate-leader all"),
    ],
)
def test_omitted_parts_mean_what_they_mean_on_real_processes(text: str, meaning: str) -> None:
    assert str(Fault.parse(f"1 ms +2 {text}")) == f"1 ms +2 {meaning}"


@pytest.mark.slow
def test_cut_from_all_is_the_same_run_as_an_isolation() -> None:
    profile = attrs.evolve(load_profile("lesson"), duration_ms=1_500)
    texts = ("cut n1 all", "isolate n1", "cut n1 n1")
    cut, isolated, untouched = (run_seed(1, profile=profile, plan=FaultPlan.parse(f"100 ms +1200 {text}")).events for text in texts)
    assert cut == isolated != untouched


@pytest.mark.slow
def test_every_fault_of_a_link_runs_with_the_peers_that_releases_accepted() -> None:
    names = [name for name, kind in kinds_of(Runtime.SIMULATOR).items() if kind.has_peer and not kind.roles]
    lines = [*(f"{name} n1 {peer}" for name in names for peer in ("all", "n1")), *(f"{name} c2 n1" for name in CLIENT_LINK_KINDS)]
    plan = FaultPlan.parse("".join(f"{20 * number} ms +10 {line}\n" for number, line in enumerate(lines)))
    assert {name for fault in plan.faults for name in fault.machines} == {"n1"}
    assert not run_seed(1, profile=attrs.evolve(load_profile("lesson"), duration_ms=1_000), plan=plan).violations


def test_lines_without_an_effect_get_notices() -> None:
    script = parse_script("seed 1\nseed 2\nset duration_ms 5\nset duration_ms 6#s\nignore D2, X1\n1 ms +1 cut n1 n1\nseed 2")
    assert (script.seed, script.settings) == (2, {"duration_ms": 6})
    assert sorted(notice.partition(":")[0] for notice in script.notices) == [f"line {number}" for number in (1, 3, 4, 5, 6)]


def test_repeated_keyword_lines_add_up_and_overlook_means_ignore() -> None:
    script = parse_script("break vote-once-per-epoch\nbreak truncate-by-epoch\noverlook Q11, Q11a\nignore D2")
    assert str(script) == "break vote-once-per-epoch, truncate-by-epoch\nignore Q11, Q11a, D2\n"


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("# nothing\n10 ms +5 kil n1", "line 2: there is no fault 'kil'. Did you mean kill?"),
        ("10 ms +5 unclean-election n1", "unclean-election works only on real processes"),
        ("10 ms +5 kill leader", "must be one machine"),
        ("10 ms +5 cut all n1", "must be one machine"),
        ("10 ms +5 elect-leader n1 n1", "node 1 is on both sides"),
        ("10 ms +5 slow-network n1 2", "2 could be a node or an amount"),
        ("seed 7", "line 1: expected a fault"),
        ("10 ms +5 cut n1", "needs a second machine"),
        ("10 ms +5 kill-all n1", "must be all"),
        ("10 ms +5 kill n1 n2", "unexpected text 'n2'"),
        ("x ms +5 kill n1", "'x' is not an integer"),
        ("kill n1", "is not a valid fault; expected a line like"),
        ("10 ms +0 set all", "expected key=value, such as min.insync.replicas=1"),
        ("10 ms +0 set all min.insync.replica=1", "did you mean 'min.insync.replicas'?"),
        ("10 ms +0 set all min.insync.replicas=0", "min.insync.replicas"),
        ("10 ms +0 set all replication.factor=0", "replication.factor must be a positive integer"),
        ("10 ms +0 set all acks=2", "acks must be all or 1"),
        ("10 ms +0 set all node.id=7", "there is no setting 'node.id' to change"),
        ("10 ms +0 set all broker.session.timeout.ms=soon", "broker.session.timeout.ms"),
        ("10 ms +0 set all raftkafka.broken.rules=vote-twice-per-epoch", "Did you mean vote-once-per-epoch?"),
    ],
)
def test_invalid_plan_is_rejected_with_a_reason(text: str, message: str) -> None:
    with pytest.raises(InvalidFault, match=r".*") as raised:
        FaultPlan.parse(text)
    assert message in str(raised.value)


def test_small_clusters_get_no_faults_that_need_more_nodes() -> None:
    kinds = {fault.kind for seed in range(200) for fault in draw_plan(random.Random(seed), ALL, FIVE[:3]).faults}
    assert not kinds & {"minority", "ring"}
    assert {"bridge", "wipe"} <= kinds


SHORT = Profile(duration_ms=3_000, network=NetworkSettings())
SCRIPTS = {
    "topologies": "300 ms +900 isolate-leader all 3\n400 ms +500 bridge n1\n"
    "1500 ms +700 isolate-controller all\n1600 ms +300 isolate-in n2",
    "clogs": "300 ms +900 swizzle-clog all 7\n600 ms +900 clog n1 n2\n700 ms +1500 heavy-tails all 20 ms",
    "wipe": "1000 ms +300 wipe n2",
    "flip": "1000 ms +300 flip-bit n2 5",
    "fsync": "1000 ms +500 fail-sync n3",
    "full": "1000 ms +500 disk-full n1 1000 bytes",
    "overlap": "900 ms +300 disk-full n3 20000 bytes\n1000 ms +1500 fail-sync n3",
    "damage-on-full-disk": "900 ms +300 damage-derived-files n3 5\n1190 ms +300 disk-full n3 0 bytes",
    "restarts": "500 ms +1500 rolling-restart all 200 ms\n2500 ms +100 kill-all all",
    "stalls": "200 ms +900 stall n1 300 ms\n1200 ms +10 stall-all all 700 ms\n2000 ms +900 busy all 20 ms",
    "slow": "200 ms +900 slow-fsync all 100 ms\n1200 ms +900 slow-links all 100 ms",
    "refusals": "200 ms +500 refuse n1 n2\n900 ms +500 refuse-in n3 9092\n1600 ms +500 refuse-out n2 9092",
    "clocks": "200 ms +2000 clock-rate n1 100000 ppm\n400 ms +900 clock-skew n2 -5000 ms",
}


@pytest.mark.slow
@pytest.mark.parametrize("script", SCRIPTS)
def test_a_cluster_survives(script: str) -> None:
    plan = FaultPlan.parse(SCRIPTS[script])
    result = run_seed(3, profile=SHORT, plan=plan)
    assert result.violations == ()
    assert result.acknowledged > 50
    begun = [op.value["fault"] for op in result.history.operations if op.process == "nemesis" and op.value["phase"] == "begin"]
    assert begun == [fault.kind for fault in plan.faults] + ["heal"]


@pytest.mark.slow
def test_five_nodes_survive_rings_and_minorities() -> None:
    plan = FaultPlan.parse("300 ms +900 ring all 3\n1400 ms +900 minority n1 n2")
    result = run_seed(5, profile=attrs.evolve(SHORT, node_count=5), plan=plan)
    assert result.violations == ()


@pytest.mark.slow
def test_plan_changes_configs_of_a_running_cluster() -> None:
    """Topic configs are altered dynamically, `acks` replaces the producers, and broker configs trigger a rolling restart."""
    plan = FaultPlan.parse(
        "100 ms +0 set all min.insync.replicas=1\n200 ms +0 set all acks=1\n300 ms +0 set all broker.session.timeout.ms=4321\n"
        "400 ms +0 set all raftkafka.broken.rules=vote-once-per-epoch\n4800 ms +0 set all replication.factor=2"
    )
    assert FaultPlan.parse(str(plan)) == plan
    lines: list[str] = []
    timeouts: set[int] = set()
    replica_counts: set[int] = set()

    def look(world: World) -> None:
        timeouts.update(node.config.broker_session_timeout_ms for _, node in running_nodes(world))
        image = newest_image(world)
        if image is not None:
            replica_counts.update(len(partition.replicas) for name, partition in partitions_of(image) if name == "records-0")

    result = run_seed(3, profile=attrs.evolve(SHORT, duration_ms=6_000), plan=plan, sink=lines.append, observers=(look,))
    assert result.violations == ()
    assert any(line.endswith("set min.insync.replicas=1 for records, orders: NONE NONE") for line in lines)
    assert sum("stopped cleanly" in line for line in lines) >= 3
    assert 4321 in timeouts
    assert replica_counts == {3, 2}
    assert result.history.options["acks"] == "1"


@pytest.mark.slow
def test_flip_bit_spares_a_deleted_log() -> None:
    """No recovery reads such a log, so the node could not report the loss that the checkers would expect."""
    deleted = "data/old-0.AAAAAAAAAAAAAAAAAAAAAA-delete"

    def leave_deleted_log(world: World) -> None:
        disk = world.machines["n2"].disk
        if world.start_us and not disk.exists(deleted):
            disk.make_dir(deleted)
            for base_offset in range(100):
                disk.open(f"{deleted}/{base_offset:020}.log", create=True).append([bytes(100)])

    lines: list[str] = []
    plan = FaultPlan.parse("300 ms +100 flip-bit n2 5")
    result = run_seed(3, profile=attrs.evolve(SHORT, duration_ms=500), plan=plan, observers=(leave_deleted_log,), sink=lines.append)
    (flip,) = [line for line in lines if "flips at" in line]
    assert deleted not in flip
    assert result.violations == ()


@pytest.mark.slow
def test_abandoned_transaction_may_stay_open_after_its_coordinators_clock_was_set_back() -> None:
    workload = attrs.evolve(SHORT.workload, dead_client_interval_ms=200, batches_per_second=2, consumers=0, group_members=0)
    properties = {"transaction.abort.timed.out.transaction.cleanup.interval.ms": "300"}
    profile = attrs.evolve(SHORT, workload=workload, properties=properties, duration_ms=600)
    plan = FaultPlan.parse("\n".join(f"590 ms +0 wall-clock-jump {name} -600000 ms" for name in FIVE[:3]))
    assert run_seed(3, profile=profile, plan=plan).violations == ()


@pytest.mark.slow
def test_broker_that_a_full_disk_left_without_log_bounds_may_lose_its_eligibility() -> None:
    """It registers as after a kill, and only then finds that it cannot prove its logs complete."""
    profile = attrs.evolve(load_profile("two-replicas"), duration_ms=1_000)
    plan = FaultPlan.parse("400 ms +300 stop n1\n600 ms +200 disk-full n1")
    lines: list[str] = []
    result = run_seed(3, profile=profile, plan=plan, sink=lines.append)
    assert any("left no log-bounds file" in line for line in lines)
    assert result.violations == ()
