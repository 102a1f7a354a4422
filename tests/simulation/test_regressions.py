"""Regression tests: runs that once violated an invariant. Most fault plans are written out, because random generation may change."""

from __future__ import annotations

import attrs
import pytest

from raftkafka.simulation.faults import FaultPlan
from raftkafka.simulation.profiles import Profile, load_profile
from raftkafka.simulation.run import run_seed
from raftkafka.simulation.settings_paths import with_settings

KILLED_TWICE = """
311 ms +300 kill n1
943 ms +10 kill-all all
1514 ms +1500 pause n3
4136 ms +3325 pause n2
8742 ms +3470 pause n2
8931 ms +300 kill-all all
"""
CORE = attrs.evolve(Profile(), duration_ms=1_500, core_share=1.0)

FIRST_TO_A_DEPOSED_LEADER = """
217 ms +1416 drop-connections n3 n1
309 ms +1500 pause n3
388 ms +1500 power-off n2
419 ms +300 isolate-leader all 699
570 ms +300 pause n1
2043 ms +2291 isolate-leader all 462
2243 ms +300 drop-connections n2 n3
5998 ms +1500 isolate-leader all 135
6893 ms +10 drop-connections n2 n1
6973 ms +10 drop-connections n1 n3
7750 ms +1500 isolate-leader all 997
8513 ms +10 pause n1
9962 ms +5835 isolate-leader all 609
10842 ms +3279 pause n1
11052 ms +10 drop-connections n1 n3
13320 ms +940 isolate-leader all 132
14303 ms +3742 drop-connections n2 n3
14315 ms +3247 power-off n2
14568 ms +2856 drop-connections n1 n2
16744 ms +5168 isolate-leader all 806
"""

EMPTY_PARTITION = """
136 ms +182 isolate-controller all
159 ms +10 kill n3
171 ms +1021 kill n3
228 ms +300 kill n1
279 ms +1500 isolate-controller all
295 ms +1088 isolate-controller all
318 ms +725 kill n3
367 ms +674 kill n1
620 ms +1203 isolate-controller all
730 ms +300 isolate-controller all
741 ms +1500 kill n2
806 ms +300 kill n2
942 ms +10 isolate-controller all
1249 ms +10 kill n1
"""

VOTER_TRUNCATED_AFTER_A_KILL = """
718 ms +2876 kill n1
822 ms +10 pause n2
971 ms +10 isolate-controller all
1058 ms +300 drop-connections n1 n2
1398 ms +1500 kill n2
1747 ms +756 isolate-controller all
1833 ms +10 kill n2
2062 ms +1500 isolate-controller all
2188 ms +10 drop-connections n1 n3
2328 ms +300 pause n1
2933 ms +300 slow-disk n2 20 ms
3320 ms +10 pause n2
3361 ms +300 drop-connections n3 n1
3715 ms +10 kill n1
3994 ms +10 pause n1
4019 ms +2715 kill n1
4154 ms +578 isolate-controller all
4314 ms +1500 kill n1
4726 ms +300 kill n1
4785 ms +396 slow-disk n1 200 ms
5828 ms +10 drop-connections n2 n1
6109 ms +1500 kill n2
7451 ms +300 pause n2
8534 ms +1500 drop-connections n1 n2
8906 ms +1500 slow-disk n3 1000 ms
8978 ms +300 drop-connections n3 n2
9156 ms +300 kill n3
9255 ms +1500 kill n2
9619 ms +1500 pause n3
9815 ms +934 isolate-controller all
10364 ms +10 isolate-controller all
10442 ms +1500 slow-disk n1 1000 ms
10475 ms +10 pause n3
10688 ms +10 kill n1
11363 ms +5154 isolate-controller all
11530 ms +10 drop-connections n1 n2
11612 ms +1500 pause n3
11629 ms +300 pause n1
11900 ms +5324 slow-disk n1 1000 ms
12018 ms +1500 slow-disk n2 200 ms
12315 ms +1500 slow-disk n2 1000 ms
12487 ms +4588 kill n2
12831 ms +5594 slow-disk n2 1000 ms
13213 ms +1500 drop-connections n3 n1
13595 ms +10 kill n1
14081 ms +1500 kill n3
14121 ms +4553 kill n3
14494 ms +10 isolate-controller all
14679 ms +10 pause n3
15115 ms +1500 pause n1
15449 ms +10 kill n1
16251 ms +300 pause n3
16311 ms +300 drop-connections n2 n3
16867 ms +1500 drop-connections n2 n1
17138 ms +300 pause n1
17334 ms +300 slow-disk n2 200 ms
17842 ms +1500 pause n1
18852 ms +4103 isolate-controller all
"""
"""A killed voter whose last entry had been truncated appeared to have no durable entries (Q7)."""

ALL_REPLICAS_ON_TWO_BROKERS = """
1085 ms +10 cut-one-way n1 n3
1747 ms +1189 stop n3
2592 ms +300 power-off n2
2724 ms +300 stop n5
4837 ms +10 stop n5
5778 ms +449 cut-one-way n4 n3
6755 ms +92 cut-one-way n4 n1
7905 ms +1500 stop n4
"""
"""Two of five brokers had all the load, and kept swapping leaders in response to small fluctuations (B5)."""

LOSS_FOUND_BEFORE_A_CONTROLLER = """
605 ms +10 flip-bit n3 925
677 ms +1500 isolate-leader all 411
771 ms +300 isolate-leader all 773
1240 ms +5172 stop n3
1920 ms +300 stop n3
2361 ms +2996 isolate-leader all 215
3730 ms +300 cut n1 n2
3743 ms +1500 cut n3 n2
4112 ms +5300 isolate-leader all 225
4987 ms +1500 isolate-leader all 910
7148 ms +3955 isolate-leader all 253
9173 ms +1500 stop n3
9468 ms +1386 stop n2
10073 ms +10 flip-bit n3 595
"""
"""A node with a corrupt log requested a clean registration before it had checked its logs, and there was no controller for a second (D9,
D2, D14).
"""

STOPPED_WHILE_A_PRODUCER_WAITS = """
401 ms +5581 power-off n2
2515 ms +1500 isolate-leader all 323
3097 ms +300 stop n3
3119 ms +300 isolate-leader all 89
4375 ms +1382 isolate-leader all 156
4984 ms +10 stop n3
5230 ms +1500 stop n1
5395 ms +300 isolate-leader all 836
7831 ms +1500 isolate-leader all 125
7898 ms +10 stop n2
11332 ms +300 stop n3
12170 ms +10 stop n3
12437 ms +1500 stop n1
13085 ms +10 isolate-leader all 595
13314 ms +10 stop n1
13357 ms +10 stop n1
13803 ms +4111 stop n3
14042 ms +300 isolate-leader all 396
14548 ms +300 power-off n1
14843 ms +300 isolate-leader all 960
15034 ms +1500 stop n2
16267 ms +2042 isolate-leader all 855
16520 ms +10 stop n2
16550 ms +3190 stop n2
16842 ms +10 stop n3
18948 ms +2664 stop n1
"""
"""A leader that was shutting down told a non-idempotent producer that its records were not stored, although another broker had them."""

SNAPSHOT_NOT_YET_DURABLE = """
82 ms +1500 slow-disk n3 200 ms
526 ms +300 cut n1 n3
2702 ms +1500 slow-disk n3 20 ms
3612 ms +1500 slow-disk n2 20 ms
4405 ms +10 slow-disk n3 20 ms
4452 ms +1500 cut n3 n2
4916 ms +1500 stop n1
5450 ms +1500 slow-disk n1 200 ms
5502 ms +300 slow-disk n2 20 ms
5527 ms +300 cut n3 n1
5940 ms +300 slow-disk n1 20 ms
6024 ms +10 cut n1 n3
7018 ms +300 slow-disk n1 200 ms
7323 ms +1500 slow-disk n1 20 ms
7350 ms +1500 slow-disk n3 20 ms
8869 ms +10 stop n1
10455 ms +5366 slow-disk n3 20 ms
11880 ms +5560 slow-disk n2 1000 ms
12107 ms +10 stop n1
12202 ms +300 slow-disk n2 20 ms
12280 ms +10 stop n3
12385 ms +1500 stop n2
12536 ms +10 stop n3
13644 ms +300 cut n3 n1
13814 ms +1500 stop n1
13844 ms +10 cut n3 n1
13994 ms +4725 stop n2
14228 ms +10 stop n2
14455 ms +1500 slow-disk n3 200 ms
14685 ms +300 stop n3
14950 ms +300 cut n3 n2
15127 ms +1500 stop n1
15436 ms +300 cut n3 n1
15439 ms +300 cut n2 n3
15458 ms +1500 slow-disk n1 20 ms
16094 ms +1500 cut n1 n2
18324 ms +300 cut n1 n2
19068 ms +4424 slow-disk n1 20 ms
19357 ms +1500 slow-disk n1 20 ms
19547 ms +300 slow-disk n2 1000 ms
19636 ms +1500 cut n3 n1
19901 ms +300 stop n3
"""
"""A node stops while a snapshot that it received is being fsynced, so it restarts with its old log."""

ENTRIES_UNDER_A_SNAPSHOT = """
9 ms +300 slow-disk n2 1000 ms
3990 ms +1500 flip-bit n1 844
9035 ms +933 stop n2
10769 ms +300 cut n3 n1
10877 ms +1500 isolate-leader all 330
13534 ms +1500 slow-disk n2 1000 ms
15398 ms +1832 isolate-leader all 434
16430 ms +300 stop n3
16862 ms +3553 slow-disk n2 20 ms
19306 ms +10 flip-bit n2 881
19959 ms +5524 cut n1 n2
"""
"""Entries become durable after a snapshot has replaced them, but before the snapshot is durable. The leader is right to
count them (Q17).
"""

LAST_LEADER_EMPTIED = """
224 ms +300 kill n1
443 ms +811 fail-directory n1 18
450 ms +98 isolate-leader all 278
758 ms +10 fail-directory n1 427
1318 ms +1500 pause n3
1627 ms +300 stop n3
2296 ms +10 kill n2
2435 ms +1757 isolate-leader all 879
2893 ms +10 isolate-leader all 951
3389 ms +1500 stop n3
4064 ms +300 fail-directory n2 865
4414 ms +1500 stop n2
4449 ms +10 isolate-leader all 485
5105 ms +596 kill n2
5444 ms +10 pause n2
5481 ms +1500 stop n3
5516 ms +300 isolate-leader all 58
6674 ms +361 pause n3
6694 ms +1396 pause n3
6894 ms +300 fail-directory n1 179
6904 ms +177 fail-directory n2 721
8158 ms +300 fail-directory n1 452
8171 ms +632 fail-directory n2 106
8239 ms +1483 isolate-leader all 892
9855 ms +10 stop n2
10190 ms +1500 pause n2
10915 ms +10 stop n2
11114 ms +1500 pause n1
11553 ms +300 fail-directory n1 174
"""
"""One of two replicas gets an empty log directory while the other's directory fails briefly. The empty replica was the last leader, and was
elected again.
"""
LOG_DIRS = load_profile("log-dirs")

FSYNC_EVERY_BATCH = attrs.evolve(
    load_profile("power"),
    choices={},
    properties={
        "min.insync.replicas": "2",
        "log.roll.ms": "400",
        "log.flush.interval.messages": "1",
        "metadata.log.max.record.bytes.between.snapshots": "1000",
    },
)

TWO_WIPED_WHILE_THIRD_IS_ISOLATED = """
41 ms +468 cut-one-way n2 n1
278 ms +1 wipe n3
857 ms +1125 cut-one-way n2 n1
857 ms +0 cut n3 n1
857 ms +0 wipe n1
888 ms +110 wipe n2
1072 ms +1259 cut-one-way n2 n3
1757 ms +1500 cut-one-way n3 n2
1940 ms +420 wipe n1
2185 ms +187 cut-one-way n1 n3
2201 ms +947 cut-one-way n2 n1
4379 ms +1125 cut n3 n1
4428 ms +954 cut-one-way n3 n2
4596 ms +684 cut n1 n2
5125 ms +0 wipe n1
5739 ms +0 wipe n1
"""

POWER_LOST_BEFORE_THE_OTHERS_STOP = """
2334 ms +300 power-off n1
2541 ms +300 stop n2
4643 ms +300 slow-network n3 n1 500 ms
5431 ms +1500 stop n1
5736 ms +1500 stop n3
8211 ms +1500 slow-network n3 n2 50 ms
9010 ms +10 stop n2
9769 ms +300 slow-network n3 n2 500 ms
10095 ms +300 cut-one-way n2 n3
10811 ms +300 stop n3
11296 ms +300 cut-one-way n3 n1
11754 ms +10 stop n1
12642 ms +1882 slow-network n1 n2 5 ms
14213 ms +2240 slow-network n1 n3 5 ms
14687 ms +4565 power-off n2
15233 ms +1500 stop n1
15655 ms +10 slow-network n2 n3 500 ms
16352 ms +1500 stop n3
16787 ms +1500 cut-one-way n3 n2
17025 ms +300 slow-network n3 n1 50 ms
17196 ms +5168 cut-one-way n3 n1
19794 ms +300 cut-one-way n3 n1
"""
"""The group coordinator loses power, and both other brokers stop before its session expires (C2)."""

STALE_METADATA_ON_SLOW_DISK = """
101 ms +300 isolate n4
1655 ms +1538 slow-network n1 n4 50 ms
1775 ms +10 isolate-in n2
1842 ms +10 slow-disk n1 1000 ms
2456 ms +321 kill-all all
3376 ms +10 slow-disk n1 20 ms
3409 ms +10 kill-all all
3800 ms +1500 slow-disk n4 200 ms
3890 ms +3934 slow-network n4 n5 50 ms
3978 ms +300 slow-network n4 n1 5 ms
4903 ms +10 isolate n5
6352 ms +300 swizzle-clog all 702
6833 ms +10 kill-all all
6848 ms +4470 kill-all all
6959 ms +1500 slow-network n3 n2 50 ms
7966 ms +300 slow-disk n5 1000 ms
9058 ms +10 isolate n2
9413 ms +1500 isolate-in n2
10088 ms +2680 isolate-in n4
10924 ms +1500 kill-all all
11122 ms +300 isolate-in n5
13618 ms +1500 kill-all all
15169 ms +300 slow-network n3 n5 50 ms
16579 ms +2562 isolate-in n4
18096 ms +300 slow-network n1 n2 50 ms
18269 ms +1500 slow-disk n4 1000 ms
"""
"""One fsync takes seconds on a broker, which meanwhile does not know a topic that all other brokers know."""

READ_FROM_ISOLATED_BROKER = """
800 ms +1500 isolate-leader all 847
882 ms +300 cut-one-way n1 n3
1092 ms +1500 isolate-leader all 951
1165 ms +1500 isolate-controller all
2472 ms +1500 slow-network n2 n3 50 ms
2721 ms +1500 isolate-leader all 714
3942 ms +10 power-off n1
4447 ms +1500 cut-one-way n2 n1
5595 ms +10 isolate-leader all 204
5918 ms +2059 isolate-leader all 71
6137 ms +10 cut n1 n3
6783 ms +1500 slow-network n2 n1 50 ms
6921 ms +300 slow-network n2 n3 5 ms
7840 ms +10 cut-one-way n3 n2
"""

READ_FROM_STOPPING_BROKER = """
314 ms +10 cut-one-way n2 n3
732 ms +300 stop n3
814 ms +1500 cut-one-way n3 n1
1777 ms +10 cut n2 n3
2466 ms +10 pause n1
3588 ms +1500 pause n1
3775 ms +10 stop n3
3954 ms +10 stop n3
6025 ms +1500 stop n1
6859 ms +300 stop n1
7856 ms +1500 cut-one-way n3 n2
"""

ACL_DELETED_TWICE = """
514 ms +300 cut n3 n2
1067 ms +300 slow-network n3 n1 5 ms
1092 ms +10 cut n1 n3
1251 ms +300 kill n3
1712 ms +2486 kill n1
2090 ms +346 slow-network n1 n3 50 ms
2468 ms +2189 cut n3 n1
3628 ms +566 slow-network n2 n3 5 ms
3913 ms +1500 slow-network n1 n2 5 ms
4146 ms +2253 isolate-controller all
4388 ms +1500 isolate-controller all
5277 ms +300 isolate-controller all
5572 ms +300 isolate-controller all
6622 ms +1500 kill n1
6665 ms +10 slow-network n2 n1 5 ms
7194 ms +10 cut n2 n1
"""

READ_FROM_FENCED_BROKER = """
362 ms +10 isolate-leader all 576
1338 ms +10 slow-network n2 n1 50 ms
1458 ms +300 slow-network n1 n3 50 ms
2026 ms +10 isolate-leader all 849
3650 ms +2912 isolate-leader all 662
3713 ms +2533 isolate-leader all 333
5801 ms +2668 isolate-leader all 572
6586 ms +1446 isolate-leader all 526
7856 ms +2295 slow-network n3 n2 5 ms
"""

LEADER_WITH_ANOTHER_MAJORITY = """
523 ms +1550 cut-one-way n1 n2
604 ms +300 cut-one-way n1 n3
771 ms +1500 power-off n1
2493 ms +963 stop n2
3504 ms +10 isolate-controller all
3658 ms +2245 stop n3
4278 ms +2667 cut n1 n2
5405 ms +10 cut-one-way n2 n3
5815 ms +300 cut-one-way n2 n1
5922 ms +2195 cut-one-way n1 n2
7201 ms +10 isolate-controller all
7495 ms +300 cut n2 n1
7800 ms +300 stop n3
"""

RUNS = {
    "a killed voter keeps its durable entries below a truncation": (load_profile("metadata"), 436763712, VOTER_TRUNCATED_AFTER_A_KILL),
    "retention of recovered segments, and of topics whose configuration is not known yet": (
        load_profile("restarts"),
        148,
        KILLED_TWICE,
    ),
    "a core that appears healthy until its nodes register after an unclean shutdown": (
        CORE,
        22,
        "900 ms +60000 disk-full n2 900000 bytes\n900 ms +60000 disk-full n3 900000 bytes",
    ),
    "a corrupt log whose node is stopped when the repair is due": (
        load_profile("power"),
        733,
        "6530 ms +300 isolate-leader all 698\n7552 ms +1500 flip-bit n1 250\n7870 ms +300 isolate-leader all 538\n9504 ms +1500 stop n1",
    ),
    "a first batch that goes to a deposed leader while its successor appends the second": (
        load_profile("groups"),
        968,
        FIRST_TO_A_DEPOSED_LEADER,
    ),
    "a killed replica of an empty partition, which is complete although its log never grows": (
        load_profile("deposed"),
        104,
        EMPTY_PARTITION,
    ),
    "a corrupt leader epoch in the middle of a log": (
        with_settings(load_profile("swarm"), {"workload.delete_interval_ms": 0}),
        73,
        "15024 ms +1500 flip-bit n2 775",
    ),
    "a corrupt leader epoch in the last batch": (
        load_profile("disks"),
        20,
        "1373 ms +300 flip-bit n3 718\n9702 ms +300 flip-bit n3 78\n18391 ms +10 flip-bit n1 380",
    ),
    "a node with a corrupt log that had requested a clean registration": (load_profile("power"), 671849246, LOSS_FOUND_BEFORE_A_CONTROLLER),
    "a snapshot that replaces the log before it is durable": (load_profile("power"), 1316, SNAPSHOT_NOT_YET_DURABLE),
    "entries that become durable after a snapshot has replaced them": (load_profile("power"), 31657, ENTRIES_UNDER_A_SNAPSHOT),
    "entries that become durable after the first snapshot of a new voter has replaced them": (
        load_profile("wipes"),
        31961,
        "3429 ms +300 lose-disk n4\n11147 ms +1500 lose-disk n2",
    ),
    "followers that restart their logs at a log start offset inside a batch": (
        attrs.evolve(load_profile("retention"), duration_ms=2_375),
        31493,
        "119 ms +780 stop n3\n1748 ms +246 wipe n2",
    ),
    "a last known leader that has lost its log": (
        attrs.evolve(LOG_DIRS, workload=attrs.evolve(LOG_DIRS.workload, delete_interval_ms=150)),
        72010,
        LAST_LEADER_EMPTIED,
    ),
    "a non-idempotent producer that waits for a leader during its shutdown": (
        FSYNC_EVERY_BATCH,
        4,
        STOPPED_WHILE_A_PRODUCER_WAITS,
    ),
    "the last broker with data is isolated from the controller while two wiped brokers return": (
        load_profile("empty-log-dirs"),
        793,
        TWO_WIPED_WHILE_THIRD_IS_ISOLATED,
    ),
    "two brokers that stay overloaded because no other broker has replicas": (
        load_profile("balance-reassignment"),
        3106,
        ALL_REPLICAS_ON_TWO_BROKERS,
    ),
    "a group coordinator that loses power and then has the last in-sync replica": (
        load_profile("default"),
        30618,
        POWER_LOST_BEFORE_THE_OTHERS_STOP,
    ),
    "a transaction whose markers are written before its coordinator responds again": (
        load_profile("late-batches"),
        1072,
        "25 ms +373 pause n2\n1040 ms +300 power-off n3\n1491 ms +300 pause n2",
    ),
    "a request to a broker whose metadata is stale": (load_profile("wide"), 31036, STALE_METADATA_ON_SLOW_DISK),
    "a fetch after ACL deletion from a broker that is isolated from the controller": (
        load_profile("revoked-acls"),
        996202823,
        READ_FROM_ISOLATED_BROKER,
    ),
    "a fetch after ACL deletion from a broker that is shutting down": (
        load_profile("revoked-acls"),
        996202902,
        READ_FROM_STOPPING_BROKER,
    ),
    "an ACL that is deleted twice because the first response was lost": (load_profile("revoked-acls"), 466084504, ACL_DELETED_TWICE),
    "a fetch after ACL deletion from a broker that does not know yet that it is fenced": (
        load_profile("revoked-acls"),
        369185602,
        READ_FROM_FENCED_BROKER,
    ),
    "a controller whose majority differs from that of the broker it fences": (
        load_profile("revoked-acls"),
        20342123,
        LEADER_WITH_ANOTHER_MAJORITY,
    ),
}


@pytest.mark.slow
@pytest.mark.parametrize("name", RUNS)
@pytest.mark.long
def test_regression_with_fixed_plan(name: str) -> None:
    profile, seed, plan = RUNS[name]
    result = run_seed(seed, profile=profile, plan=FaultPlan.parse(plan))
    assert result.violations == ()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("profile", "seed"),
    [
        pytest.param("large+mixed", 480962958, id="overloaded brokers that request fencing, which adds to their load"),
        pytest.param("limits+mixed", 480962962, id="a member whose group was converted to the classic protocol in its absence"),
        pytest.param("elastic+mixed", 571356828, id="a share member whose first fetch goes to a decommissioned broker"),
        pytest.param("retention+mixed", 849648163, id="a retry of a batch that retention deleted before the next leader fetched it"),
        pytest.param("moves+mixed", 784874732, id="a removed replica whose last fetch arrives after it was added again"),
        pytest.param("revoked-acls+mixed", 103751744, id="an ACL that is deleted just as the leader begins its graceful shutdown"),
        pytest.param("failing-disks+mixed", 103753096, id="a restart that cannot resume a log move because the disk is full"),
        pytest.param("failing-disks+mixed", 908092216, id="a log directory that fails during startup, after the broker has registered"),
        pytest.param("failing-disks+mixed", 973114083, id="a disk that fills up between the truncation of the Raft log and the append"),
        pytest.param("disks", 748131158, id="a corrupt leader epoch in the first batch after a recovery checkpoint"),
        pytest.param("consumer-groups", 454429000, id="an offset from the new leader that is requested from the isolated old leader"),
        pytest.param("restarts", 748130902, id="an ISR change that is committed together with the deletion of its topic"),
        pytest.param("search", 581050807, id="an offset commit whose batch reaches flush.messages in its middle"),
        pytest.param("search", 192298047, id="a flush of many files that begins just before its fsyncs are fast again"),
        pytest.param("search", 413395573, id="a halted node outside the core that is about to be restarted"),
        pytest.param("search", 1338, id="the response to an ISR proposal that arrives before a raised min.insync.replicas"),
        pytest.param("search", 1344, id="a power failure just after a clean start, before the logs are ready"),
        pytest.param("search", 603746223, id="power failures of two in-sync replicas while the controller fences the third"),
        pytest.param("search", 903185613, id="a reassignment that removes a replica at the end of a graceful shutdown"),
        pytest.param("search", 166871721, id="a batch that overtakes another on a leader that has deleted the producer's earlier batches"),
        pytest.param("search", 300103109, id="a producer whose last batch is corrupt on a replica, and is deleted before the repair"),
        pytest.param("search", 912767561, id="flush.messages on a follower without a fetch session"),
        pytest.param("search", 912767528, id="a failed directory on the last replica, after the other one has failed permanently"),
        pytest.param("search", 750317398, id="a connection that a fault resets during its handshake"),
        pytest.param("search", 262243151, id="a late copy of a deleted batch, whose response the producer never gets"),
        pytest.param("search", 262243177, id="a deposed leader that aborts a transaction whose commit marker it has missed"),
        pytest.param("search", 542091875, id="a retry of a deleted batch after a truncation to the log start offset"),
        pytest.param("search", 542091900, id="a late DeleteRecords response, after the election of a replica that was fenced"),
        pytest.param("search", 153809067, id="DeleteRecords on a deposed leader whose session has expired"),
        pytest.param("search", 526631377, id="a graceful restart with a corrupt batch below the log start offset"),
        pytest.param("search", 931371377, id="a follower that is about to join the ISR, and whose connection is half open"),
        pytest.param("search", 315095046, id="a log restart in a directory that was removed"),
        pytest.param("search", 554441935, id="a batch at the offset of an uncommitted marker that the new leader lacks"),
        pytest.param("search", 142412324, id="a late rejection of a batch that has overtaken its predecessor at a new leader"),
        pytest.param("search", 769277317, id="a commit that got NOT_COORDINATOR after its append, and whose transactional id expired"),
        pytest.param("search", 986459047, id="a delayed reassignment that takes a replica from the healed core"),
        pytest.param("search", 597403531, id="a commit and a new voter in one step"),
        pytest.param("search", 597403601, id="a power failure just after a repair has removed all segments"),
        pytest.param("search", 326174803, id="a kill that undoes a deletion, whose leader epochs the recovery checkpoint lacks"),
        pytest.param("search", 326175344, id="a power failure that tears log-bounds during a clean start"),
        pytest.param("search", 17595347, id="a new leader that gets the fetch of a follower which has lost power since"),
        pytest.param("search", 905724384, id="a share session whose epoch wraps around"),
        pytest.param("search", 905724385, id="a follower that has copied a hole, and loses its eligibility to an intact replica"),
        pytest.param("search", 564499033, id="a producer that learns of a deposed leader after it has written to the successor"),
        pytest.param("search", 174408637, id="failing fsyncs on both replicas of a partition at the same time"),
        pytest.param("search", 523109615, id="a resumed broker that removes a replica and creates it again in one event"),
        pytest.param("search", 523109589, id="moves between slow disks that are cancelled faster than their copies are flushed"),
        pytest.param("search", 900210589, id="moves on slow disks that have thousands of segment files to fsync"),
        pytest.param("search", 395922613, id="a cooperative member that gets ILLEGAL_GENERATION after a downgrade and an upgrade"),
        pytest.param("search", 312264979, id="a power failure of the last in-sync replica before any node has loaded the metadata"),
        pytest.param("search", 596773576, id="a voter that is removed just after it has joined"),
        pytest.param("search", 596773859, id="an ISR change that is committed together with the deletion of its topic"),
        pytest.param(
            "search", 626365597, id="a share group with the backlog of a graceful shutdown on a slow disk", marks=pytest.mark.sweep
        ),
        pytest.param("search", 719692921, id="a truncation to a producer snapshot that includes an unreplicated commit marker"),
        pytest.param("search", 719692715, id="the only ELR member has an incomplete log of another partition"),
    ],
)
@pytest.mark.long
def test_regression_with_generated_plan(profile: str, seed: int) -> None:
    assert run_seed(seed, profile=load_profile(profile)).violations == ()
