"""Gives each part of a node its own source of random numbers."""

from __future__ import annotations

import random


def child_rng(parent: random.Random) -> random.Random:
    """Returns a generator for one part of a node.

    A real node keeps the operating system's source: clients see nonces and ids, and could predict a seeded generator from them. In the
    simulator each part gets a seeded generator, so that a change in one part does not change the numbers of the others.
    """
    return parent if isinstance(parent, random.SystemRandom) else random.Random(parent.getrandbits(64))
