"""A component or an event that the node overlooks violates no invariant. It only causes a delay, so these tests look for it directly."""

from __future__ import annotations

import inspect
from unittest.mock import Mock

import attrs
import pytest

from raftkafka.broker.node import BrokerNode
from raftkafka.broker.node_port import NodePort
from tests.broker.one_node import OneNode

METHODS = {name for name, member in vars(NodePort).items() if callable(member) and not name.startswith("_")}
EVENTS = METHODS - {"process_pending", "next_deadline_ms"}
WITH_FAST_PATHS = {"connection_opened", "frame_received", "link_frame", "tick"}


def test_every_component_with_timers_is_in_the_list() -> None:
    node = OneNode().node
    components = node.components
    held = [
        *vars(node).values(),
        *vars(node._transactions).values(),
        components.router.order,
        *vars(components.controller_host).values(),
        *attrs.astuple(components, recurse=False),
        *attrs.astuple(components.services, recurse=False),
    ]
    with_timers = {type(each) for each in held if hasattr(each, "next_deadline_ms")}
    listed = {type(deadline.__self__) for deadline in node._list.deadlines}
    read_elsewhere = {type(components.raft), type(components.replicas), type(components.lifecycle.session)}
    assert with_timers == listed | read_elsewhere


@pytest.mark.parametrize("event", sorted(EVENTS - WITH_FAST_PATHS))
def test_every_event_without_a_fast_path_first_marks_the_node_dirty(event: str) -> None:
    node = Mock(spec=["mark_dirty"])
    handle = getattr(BrokerNode, event)
    node.mark_dirty.side_effect = InterruptedError
    with pytest.raises(InterruptedError):
        handle(**dict.fromkeys(inspect.signature(handle).parameters, node))
