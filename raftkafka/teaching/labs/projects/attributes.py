"""Lists the attributes of a student's object as named texts, without running any of the student's code.

A nested object is split into its attributes, and a collection with one item for each node is split into its items. The step that set
`match_index[2]` can then be told apart from the step that set `match_index[3]`.
"""

from __future__ import annotations

import types
from collections.abc import Collection, Mapping
from typing import Any, NamedTuple

from raftkafka.teaching.labs.projects.interface import Disk, Message
from raftkafka.teaching.labs.projects.value_text import OMITTED, ValueFormatter, is_student_object, stored_attributes
from raftkafka.teaching.labs.solution import MODULE

MAX_VALUES, MAX_NESTING = 150, 3
PER_NODE = "[id]"


class Key(NamedTuple):
    """Names one value. `match_index[2]` has the `item` "2", and `peers[2].match` has that item and the `name` "peers[id].match"."""

    name: str
    item: str = ""
    is_on_disk: bool = False

    @property
    def attribute(self) -> str:
        """The name by which the student's code reads the value."""
        return self.name.rpartition(".")[2].removesuffix(PER_NODE)

    def __str__(self) -> str:
        return self.name.replace(PER_NODE, f"[{self.item}]")


class AttributeReader:
    """Reads the objects of one run, whose nodes have these ids."""

    def __init__(self, node_ids: Collection[int]) -> None:
        self.formatter = ValueFormatter()
        self._node_ids = frozenset(node_ids)
        self._values: dict[Key, str] = {}
        self._enclosing: list[int] = []

    def read(self, solution: object) -> dict[Key, str]:
        """Returns at most `MAX_VALUES` values of an object. It leaves out `env`, the disk, and references to an enclosing object."""
        self._values = {}
        self._add_attributes(solution, "", "")
        return self._values

    def _add_attributes(self, owner: object, prefix: str, item: str) -> None:
        self._enclosing.append(id(owner))
        for name, value in stored_attributes(owner).items():
            if len(self._values) >= MAX_VALUES:
                self._values[Key(OMITTED)] = OMITTED
                break
            if type(value) is int or value is None:  # Most values are this simple, and every step reads them all.
                self._values[Key(prefix + name, item)] = self.formatter.text(value)
            elif id(value) not in self._enclosing and not _is_environment(value):
                self._add(value, prefix + name, item)
        self._enclosing.pop()

    def _add(self, value: object, name: str, item: str) -> None:
        if not item and (per_node := self._items_by_node(value)):
            for node_id in sorted(per_node):
                self._add(per_node[node_id], name + PER_NODE, str(node_id))
        elif is_student_object(value) and len(self._enclosing) < MAX_NESTING and id(value) not in self._enclosing:
            self._values[Key(name, item)] = type(value).__name__  # A role is often an object of the class Leader or Follower.
            self._add_attributes(value, f"{name}.", item)
        else:
            self._values[Key(name, item)] = self.formatter.text(value)

    def _items_by_node(self, value: Any) -> Mapping[int, object]:
        """Returns the items of a dict or a list that is indexed by node, and nothing for any other value."""
        kind, node_ids = type(value), self._node_ids
        if issubclass(kind, dict) and dict.__len__(value) <= len(node_ids):
            pairs = dict.items(value)
            # Waiting requests are often kept by log index, and the first indexes look like ids.
            if all(type(key) is int and key in node_ids and type(item) is not Message for key, item in pairs):
                return dict(pairs)
        elif kind is list and len(value) - len(node_ids) in (0, 1) and all(type(item) is int for item in value):
            is_list_of_nodes = sorted(value) == sorted(node_ids)  # An ISR is an example.
            return {} if is_list_of_nodes else dict(enumerate(value))
        return {}


def _is_environment(value: Any) -> bool:
    """Returns whether a value is `env`, its disk or one of their functions."""
    kind = type(value)
    function = value.__func__ if kind is types.MethodType else value
    if type(function) is types.FunctionType:
        return function.__module__ != MODULE
    return kind is Disk or (kind.__name__ == "Env" and kind.__module__ != MODULE)
