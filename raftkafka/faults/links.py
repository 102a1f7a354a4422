"""The links that each kind of network partition cuts. The simulator and real clusters only apply them, so a plan means the same in both.

A link is directed: it is a sender and a receiver. The order of the links is fixed, because the runs of the simulator's seeds depend on it.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from typing import TypeVar

N = TypeVar("N")


def one_way(senders: Iterable[N], receivers: Collection[N]) -> list[tuple[N, N]]:
    """Returns the links from each sender to each receiver other than itself."""
    return [(sender, receiver) for sender in senders for receiver in receivers if sender != receiver]


def both_ways(links: Iterable[tuple[N, N]]) -> list[tuple[N, N]]:
    """Returns each link together with its reverse."""
    return [link for sender, receiver in links for link in ((sender, receiver), (receiver, sender))]


def isolation(nodes: Iterable[N], isolated: Collection[N]) -> list[tuple[N, N]]:
    """Returns the links between the isolated nodes and all others. The isolated nodes can still reach each other."""
    others = [node for node in nodes if node not in isolated]
    return both_ways(one_way(isolated, others))


def halves_beside(nodes: Iterable[N], middle: Collection[N]) -> tuple[list[N], list[N]]:
    """Returns the two sides of a bridge."""
    others = [node for node in nodes if node not in middle]
    half = len(others) // 2
    return others[:half], others[half:]


def bridge(nodes: Iterable[N], middle: Collection[N]) -> list[tuple[N, N]]:
    """Returns the links that split all other nodes into two halves, each of which still reaches the middle."""
    left, right = halves_beside(nodes, middle)
    return both_ways(one_way(left, right))


def ring(order: Sequence[N]) -> list[tuple[N, N]]:
    """Returns the links without which each node of a circle reaches just enough neighbours for a majority.

    Three nodes are all neighbours, so they form a bridge over the first one instead.
    """
    count = len(order)
    majority = count // 2 + 1
    neighbours_per_side = max(1, majority // 2)
    distant = []
    for sender, receiver in one_way(range(count), range(count)):
        distance = min((sender - receiver) % count, (receiver - sender) % count)
        if distance > neighbours_per_side:
            distant.append((order[sender], order[receiver]))
    return distant or bridge(order, order[:1])
