"""An immutable map whose updates share almost all memory with the map they started from.

It is a hash trie with small dictionaries as leaves. An update copies one leaf and the branches above it, so it costs O(log n), where
copying a dictionary costs O(n).

The order of `values` depends on Python's string hashes, which differ between processes. Sort the values before they reach an output.

Source: Bagwell, Ideal Hash Trees (2001).
"""

from __future__ import annotations

import sys
from collections.abc import Hashable, Iterator
from typing import Generic, TypeAlias, TypeVar

K = TypeVar("K", bound=Hashable)
V = TypeVar("V")

_BITS = 5
_BRANCHES = 1 << _BITS
_MASK = _BRANCHES - 1
_LEAF_SIZE = 32

_Node: TypeAlias = "dict[K, V] | list[_Node[K, V]]"


class PersistentMap(Generic[K, V]):
    """A map from keys to values that are never None."""

    __slots__ = ("_root", "_size")

    def __init__(self, root: _Node[K, V] | None = None, size: int = 0) -> None:
        self._root: _Node[K, V] = {} if root is None else root
        self._size = size

    def __len__(self) -> int:
        return self._size

    def get(self, key: K) -> V | None:
        """Returns the value of the key, or None."""
        node, bits = self._root, hash(key)
        while isinstance(node, list):
            node, bits = node[bits & _MASK], bits >> _BITS
        return node.get(key)

    def values(self) -> Iterator[V]:
        """Yields all values, in no defined order."""
        nodes = [self._root]
        while nodes:
            node = nodes.pop()
            if isinstance(node, list):
                nodes += node
            else:
                yield from node.values()

    def updated(self, key: K, value: V | None) -> PersistentMap[K, V]:
        """Returns a map in which the key has this value. None removes the key."""
        top = parent = [self._root]
        index, bits, shift = 0, hash(key), 0
        while isinstance(node := parent[index], list):
            parent[index] = branch = node.copy()
            parent, index, shift = branch, (bits >> shift) & _MASK, shift + _BITS
        leaf = node.copy()
        if value is None:
            leaf.pop(key, None)
        else:
            leaf[key] = value
        parent[index] = _split(leaf, shift) if len(leaf) > _LEAF_SIZE and shift < sys.hash_info.width else leaf
        return PersistentMap(top[0], self._size + len(leaf) - len(node))


def _split(leaf: dict[K, V], shift: int) -> list[_Node[K, V]]:
    leaves: list[dict[K, V]] = [{} for _ in range(_BRANCHES)]
    for key, value in leaf.items():
        leaves[(hash(key) >> shift) & _MASK][key] = value
    return list(leaves)
