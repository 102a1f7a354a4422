"""Random walks through every change of a replica while every kind of request waits on it.

The walks are in `raftkafka/simulation/components/replication`.
To repeat one walk: `python -c "from raftkafka.simulation.components.replication.walk import Walk; Walk(SEED).run()"`.
"""

from __future__ import annotations

from collections import Counter

import pytest

from raftkafka.base.rules import NO_RULES, Rule, Rules
from raftkafka.simulation.components.replication.pairs import POSSIBLE, Change, Pair, Waiter
from raftkafka.simulation.components.replication.walk import Walk, run_seed
from raftkafka.simulation.components.replication.watched_world import WatchedWorld

pytestmark = [pytest.mark.slow, pytest.mark.essential]

SEEDS = 200


def run(seed: int, disabled_rules: Rules = NO_RULES) -> WatchedWorld:
    walk = Walk(seed, disabled_rules)
    try:
        walk.run()
    except Exception as error:
        error.add_note(f"in the walk with seed {seed}")
        raise
    return walk.world


def run_all(seeds: range, disabled_rules: Rules = NO_RULES) -> None:
    for seed in seeds:
        run(seed, disabled_rules)


def test_every_request_gets_one_response_and_every_success_is_true() -> None:
    run_all(range(1_000, 1_020))


def test_move_follows_a_source_that_restarts_after_an_unclean_election() -> None:
    run_seed(661409365, NO_RULES)


def test_walk_ends_with_every_broker_running() -> None:
    run_seed(262243153, NO_RULES)


def test_retention_may_delete_diverging_records_between_an_unclean_election_and_the_truncation() -> None:
    run_seed(603746381, NO_RULES)


@pytest.mark.parametrize("seed", [945763956, 192298276, 636617295])
def test_earlier_log_of_a_replica_may_return_with_its_failed_directory(seed: int) -> None:
    run_seed(seed, NO_RULES)


@pytest.mark.long
@pytest.mark.sweep
def test_every_possible_pair_of_a_change_and_a_waiting_request_occurs() -> None:
    """An impossible pair fails the walk in which it occurs.

    The rarest pairs occur in 2 of 100 walks, and any change of the broker reshuffles the walks. So further seeds run while one is missing.
    """
    pairs: Counter[Pair] = Counter()
    changes: Counter[Change] = Counter()
    successes: Counter[Waiter] = Counter()
    for seed in range(3 * SEEDS):
        if seed >= SEEDS and all(pairs[pair] for pair in POSSIBLE):
            break
        world = run(seed)
        pairs += world.pairs
        changes += world.changes
        successes += world.successes
    assert [pair for pair in POSSIBLE if not pairs[pair]] == []
    assert [change for change in Change if not changes[change]] == [], "a change that never occurs says nothing about its impossible pairs"
    assert [waiter for waiter in Waiter if not successes[waiter]] == [], "no success of these requests was checked"


@pytest.mark.parametrize(
    ("rule", "report"),
    [
        (Rule.FAIL_ACKS_ON_LOG_RESTART, "acknowledges .* is not committed"),
        (Rule.ACKS_ALL_WAITS, "acknowledges .* is not committed"),
        (Rule.REPLICATE_OFFSET_COMMITS, "a coordinator reports success"),
        (Rule.WRITE_ACKNOWLEDGEMENTS, "no committed share state"),
    ],
)
def test_the_walks_find_a_false_success_within_200_seeds(rule: Rule, report: str) -> None:
    with pytest.raises(AssertionError, match=report):
        run_all(range(SEEDS), frozenset({rule}))


def test_deleted_batch_of_a_diverging_epoch_leaves_no_hole() -> None:
    run_seed(956621774, NO_RULES, allows_operator=False)


def test_move_from_a_failing_directory_gives_the_copy_no_lower_generation() -> None:
    run_seed(656735156, NO_RULES)


@pytest.mark.parametrize(
    "seed",
    [
        pytest.param(536, id="a follower with records that were given up ends where its leader now starts"),
        pytest.param(78, id="a follower with restored segments misses two leader changes"),
    ],
)
def test_walk_in_which_an_operator_changes_segments_passes(seed: int) -> None:
    run_seed(seed, NO_RULES)
