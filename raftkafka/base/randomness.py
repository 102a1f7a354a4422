"""Gives each component of a node its own random number generator."""

from __future__ import annotations

import random


def child_rng(parent: random.Random) -> random.Random:
    """Returns a random number generator for one component.

    A real node keeps the operating system's source, because clients see nonces and ids and could predict a seeded generator from them. In
    the
    simulator each component gets a seeded generator, so that a change in one component does not change the numbers of the others.
    """
    return parent if isinstance(parent, random.SystemRandom) else random.Random(parent.getrandbits(64))
