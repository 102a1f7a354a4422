"""Picks the kinds of fault, the workloads and the conditions of one seed of the search.

A run has only a few rows of each table. With all rows at once, the faults would keep the cluster down, and no client would get far.
"""

from __future__ import annotations

import random

import attrs

from raftkafka.faults.kinds import KINDS, SECTIONS, Runtime, kinds_of
from raftkafka.simulation.search.exclusions import REQUIREMENTS, UNUSED_FAULTS, is_excluded
from raftkafka.simulation.search.ingredients import INGREDIENTS

KIND_COUNTS = (2, 3, 4, 6)
WAYS_TO_LOSE_LEADERSHIP = (
    ("elect-leader", "flap-leader", "reassign"),
    ("kill", "stop", "kill-all-staggered", "power-off"),
    ("isolate", "isolate-in", "isolate-out", "isolate-leader", "isolate-controller", "pause"),
)
"""Most bugs in replication need a leader change besides something else, so the first kind of every swarm is from one of these groups.

They are a selection of the plainest admin requests, restarts and isolations. Seeds depend on the order.
"""
KIND_WEIGHTS = {"damage-replica": 5}
"""The chance of a kind within its section, if it is not 1. This kind stands for dozens of combinations of a file and an operation."""
INGREDIENT_SHARES = (0.08, 0.12, 0.2)
"""The probability that a run includes an ingredient of weight 1. Each seed picks one of these."""

SEARCHED_KINDS = tuple(kind for kind in kinds_of(Runtime.SIMULATOR) if kind not in UNUSED_FAULTS and not KINDS[kind].holds_messages)
"""The kinds that a swarm picks from. Every plan may also hold messages."""


@attrs.frozen(kw_only=True)
class Swarm:
    """The rows of one seed. `settings` maps the paths of profile settings to the values that these rows need."""

    kinds: tuple[str, ...]
    ingredients: tuple[str, ...]
    settings: dict[str, object]


def draw_swarm(seed: int) -> Swarm:
    """Returns the swarm of a seed."""
    rng = random.Random(f"{seed}/swarm")
    kinds = _draw_kinds(rng)
    ingredients = _draw_ingredients(rng, kinds)
    settings: dict[str, object] = {"faults.kinds": list(kinds)}
    for name in ingredients:
        for path, values in INGREDIENTS[name].choices.items():
            settings[path] = rng.choice(values)
    return Swarm(kinds=kinds, ingredients=ingredients, settings=settings)


def _draw_kinds(rng: random.Random) -> tuple[str, ...]:
    """Picks one kind that changes leaders, and some others.

    For the others, it picks a section of the fault table and then a kind in it, so that the many kinds of network partition do not
    crowd out the rest.
    """
    sections = [[kind for kind in section if kind in SEARCHED_KINDS] for section in SECTIONS.values()]
    sections = [section for section in sections if section]
    section_weights = [len(section) ** 0.25 for section in sections]
    count = rng.choice(KIND_COUNTS)
    kinds = [rng.choice(rng.choice(WAYS_TO_LOSE_LEADERSHIP))]
    while len(kinds) < count:
        (section,) = rng.choices(sections, section_weights)
        (kind,) = rng.choices(section, [KIND_WEIGHTS.get(each, 1) for each in section])
        if kind not in kinds and not any(is_excluded(kind, other) for other in kinds):
            kinds.append(kind)
    return tuple(kinds)


def _draw_ingredients(rng: random.Random, kinds: tuple[str, ...]) -> tuple[str, ...]:
    """Picks the workloads and conditions, and returns them in the order of their tables."""
    chosen = [REQUIREMENTS[kind][0] for kind in kinds if kind in REQUIREMENTS]
    share = rng.choice(INGREDIENT_SHARES)
    # The order is random, so that an exclusion does not always remove the same one of its two rows.
    for name in rng.sample(list(INGREDIENTS), len(INGREDIENTS)):
        is_wanted = rng.random() < share * INGREDIENTS[name].weight
        if is_wanted and not any(is_excluded(name, other) for other in (*kinds, *chosen)):
            chosen.append(name)
    return tuple(name for name in INGREDIENTS if name in chosen)
