"""The attributes of a student's object become short, repeatable texts, and none of the student's code runs for that."""

from __future__ import annotations

import textwrap

import pytest

from raftkafka.teaching.labs.projects.attributes import MAX_VALUES, AttributeReader
from raftkafka.teaching.labs.projects.interface import CLIENT, Disk, Message
from raftkafka.teaching.labs.projects.value_text import MAX_CHARS, value_text
from raftkafka.teaching.labs.solution import StudentCode

IMPORTS = "import collections, dataclasses, enum, random, types\n"


def attributes_of(source: str) -> dict[str, str]:
    """Returns the attributes of the variable `node` in a student's file, for a cluster of three nodes."""
    request = Message("Write", CLIENT, {"command": "x1"})
    defined = StudentCode(IMPORTS + textwrap.dedent(source), "mine.py").load(request=request, disk=Disk({"log": []}, lambda: None))
    return {str(key): text for key, text in AttributeReader([1, 2, 3]).read(defined["node"]).items()}


def test_nested_objects_slots_enums_and_class_variables_are_listed() -> None:
    source = """
        class Role(enum.IntEnum):
            LEADER = 2

        @dataclasses.dataclass(slots=True)
        class Progress:
            next: int
            match: int = 0

        class Leader:
            __slots__ = ("node", "peers", "unset")

        class Node:
            TIMEOUT = 150
            commit = 0

        node = Node()
        node.role, node.disk, node.state = Role.LEADER, disk, Leader()
        node.state.node, node.state.peers = node, {2: Progress(5, 4)}
    """
    assert attributes_of(source) == {
        "commit": "0",
        "role": "Role.LEADER",
        "state": "Leader",
        "state.peers[2]": "Progress",
        "state.peers[2].match": "4",
        "state.peers[2].next": "5",
    }


@pytest.mark.parametrize(
    ("expression", "expected"),
    [
        ("{'b', 'c', 'a'}", {"x": "{'a', 'b', 'c'}"}),
        ("{(2, 'b'), None, (1, 'a')}", {"x": "{(1, 'a'), (2, 'b'), None}"}),
        ("[object(), random.Random(), len, lambda: 0]", {"x": "[<object>, <Random>, <builtin_function_or_method>, <function <lambda>>]"}),
        ("collections.deque([(1,)])", {"x": "[(1,)]"}),
        ("10 ** 5000", {"x": "<huge int>"}),
        ("'a\\n\\ud800'", {"x": "'a\\n\\ud800'"}),
        ("collections.defaultdict(int, {3: 1, 2: 0})", {"x[2]": "0", "x[3]": "1"}),
        ("[0, 7, 0, 0]", {"x[0]": "0", "x[1]": "7", "x[2]": "0", "x[3]": "0"}),
        ("[3, 1, 2]", {"x": "[3, 1, 2]"}),
        ("{2: request}", {"x": "{2: Write(command='x1')}"}),
    ],
)
def test_value_has_a_repeatable_text(expression: str, expected: dict[str, str]) -> None:
    assert attributes_of(f"node = types.SimpleNamespace(x={expression})") == expected


def test_large_collection_shows_its_ends_and_its_length() -> None:
    text = attributes_of("node = types.SimpleNamespace(waiting={index: request for index in range(500)})")["waiting"]
    assert text.startswith("{0: Write(command='x1'), 1: ")
    assert text.endswith("499: Write(command='x1')} (len 500)")


def test_cycle_ends() -> None:
    source = """
        node = types.SimpleNamespace(items=[], peers={})
        node.items.append(node.items)
        node.peers[2] = node.peers
    """
    assert attributes_of(source) == {"items": "[<cycle>]", "peers[2]": "{2: <cycle>}"}


def test_size_is_bounded() -> None:
    wide: object = "x" * 10_000
    for _ in range(2_000):
        wide = [wide] * 6
    assert len(value_text(wide)) <= MAX_CHARS
    assert len(attributes_of("node = types.SimpleNamespace(**{f'a{number}': 0 for number in range(9000)})")) == MAX_VALUES + 1


def test_no_method_of_the_student_runs() -> None:
    source = """
        def fail(*arguments):
            raise SystemExit

        METHODS = "__repr__ __str__ __format__ __len__ __iter__ __reversed__ __getitem__ __getattribute__ __bool__ __lt__ items".split()
        BODY = {**dict.fromkeys(METHODS, fail), "last_index": property(fail), "__class__": property(fail)}
        values = [type("Odd", (base,), {**BODY, "__module__": __name__})() for base in (dict, list, set, tuple, int, str)]
        node = type("Node", (), {**BODY, "__module__": __name__})()
        node.values = values
    """
    assert attributes_of(source) == {"values": "[{}, [], set(), (), 0, '']"}
