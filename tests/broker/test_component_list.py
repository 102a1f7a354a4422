"""A component or an event that the node overlooks violates no invariant. It only causes a delay, so these tests look for it directly."""

from __future__ import annotations

import attrs

from raftkafka.broker.component_list import EVENTS, events_mark_dirty
from tests.broker.one_node import OneNode


def test_every_component_with_timers_is_in_the_list() -> None:
    node = OneNode().node
    components = node.components
    held = [
        *vars(node).values(),
        *vars(node._transactions).values(),
        *vars(components.controller_host).values(),
        *attrs.astuple(components, recurse=False),
        *attrs.astuple(components.services, recurse=False),
    ]
    with_timers = {type(each) for each in held if hasattr(each, "next_deadline_ms")}
    listed = {type(deadline.__self__) for deadline in node._list.deadlines}
    read_elsewhere = {type(components.raft), type(components.replicas), type(components.lifecycle.session)}
    assert with_timers == listed | read_elsewhere


def test_every_event_marks_the_node_dirty_unless_it_is_a_fast_path() -> None:
    calls = []
    methods = {name: lambda _, name=name: calls.append(name) for name in (*EVENTS, "mark_dirty")}
    node = events_mark_dirty(fast_paths=("tick",))(type("Node", (), methods))()
    assert {"start", "frame_received", "persisted", "tick"} <= set(EVENTS)
    for event in EVENTS:
        calls.clear()
        getattr(node, event)()
        assert calls == (["tick"] if event == "tick" else ["mark_dirty", event])
