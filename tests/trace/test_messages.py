"""Tests the summaries of the messages in a trace."""

from __future__ import annotations

import typing

import attrs
import pytest

from raftkafka.raft.messages import RaftMessage
from raftkafka.trace.messages import _raft_message


@pytest.mark.parametrize("kind", typing.get_args(RaftMessage), ids=lambda kind: kind.__name__)
def test_every_raft_message_has_a_summary(kind: type) -> None:
    fields = {field.name: () if field.name == "entries" else 0 for field in attrs.fields(kind)}
    assert _raft_message(kind(**fields)).text.startswith("epoch 0")
