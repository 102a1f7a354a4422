"""Every message between nodes has a "Late or repeated copy:" statement beside its handler, and a test of that statement.

The messages are derived from the code: the Raft messages, the control messages, and the Kafka APIs that brokers send.
"""

from __future__ import annotations

import ast
import importlib
import inspect
import pkgutil
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import get_args

import pytest

import raftkafka.broker
import tests.late_requests
from raftkafka.broker.handlers import add_partitions_to_txn, list_offsets, share_group_state, write_txn_markers
from raftkafka.broker.network.authentication import Authenticator
from raftkafka.broker.network.inter_broker_client import InterBrokerClient
from raftkafka.broker.network.peer_identity import SASL_KEYS
from raftkafka.broker.quorum.control_frames import ControlMessage, ControlReply, Forward, Hello, RaftFrame
from raftkafka.broker.quorum.control_links import ControlLinks
from raftkafka.broker.quorum.controller_channel import ControllerChannel
from raftkafka.broker.quorum.controller_host import ControllerHost
from raftkafka.controller import cluster_control, directory_control, isr_control, producer_ids
from raftkafka.controller.controller import QuorumController
from raftkafka.coordinator.share_states import StateApi
from raftkafka.metadata import control_messages
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.raft import election, following, messages, replication
from raftkafka.raft.node import RaftNode
from raftkafka.replication.fetch_reader import record_follower_progress
from raftkafka.replication.fetcher import LeaderFetcher
from tests.late_requests.coverage import COVERED, Message

STATEMENT = "Late or repeated copy: "
BROKER = Path(raftkafka.broker.__file__).parent
SHARE_STATE_KEYS = [ApiKey(api) for api in StateApi]

HANDLERS: dict[Message, list[Callable[..., object]]] = {
    messages.VoteRequest: [election.on_vote_request, election.on_pre_vote_request],
    messages.VoteResponse: [election.on_vote_response],
    messages.AppendRequest: [following.on_append_request],
    messages.AppendResponse: [replication.on_append_response],
    messages.SnapshotRequest: [following.on_snapshot_from_leader],
    messages.SnapshotResponse: [RaftNode._on_snapshot_response],
    messages.ObserveRequest: [RaftNode._on_observe_request],
    messages.LeaderHint: [RaftNode._on_leader_hint],
    messages.TimeoutNow: [RaftNode._on_timeout_now],
    messages.Resigned: [RaftNode._on_resigned],
    Hello: [ControlLinks._on_hello],
    Forward: [ControllerHost._forwarded],
    control_messages.RegisterBroker: [cluster_control.decide_register],
    control_messages.BrokerHeartbeat: [cluster_control.decide_heartbeat],
    control_messages.MetadataApplied: [QuorumController.metadata_applied],
    control_messages.AlterPartition: [isr_control.decide_alter_partition],
    control_messages.AssignReplicas: [directory_control.decide_assign_replicas],
    control_messages.AllocateProducerIds: [producer_ids.decide_allocate_producer_ids],
    **{reply: [ControllerChannel.reply] for reply in get_args(ControlReply)},
    ApiKey.FETCH: [record_follower_progress, LeaderFetcher.response],
    ApiKey.LIST_OFFSETS: [list_offsets.handle, InterBrokerClient.link_frame],
    ApiKey.ADD_PARTITIONS_TO_TXN: [add_partitions_to_txn._handle_many, InterBrokerClient.link_frame],
    ApiKey.WRITE_TXN_MARKERS: [write_txn_markers.handle, InterBrokerClient.link_frame],
    **{key: [share_group_state.handle, InterBrokerClient.link_frame] for key in SHARE_STATE_KEYS},
    **{key: [Authenticator.take] for key in SASL_KEYS},
}
"""The functions that handle each message, and the response of each Kafka API."""


def broker_calls() -> Iterator[tuple[str, ast.Call]]:
    """Yields each call in the broker package, with the name of its file."""
    for path in sorted(BROKER.rglob("*.py")):
        source = path.read_text(encoding="utf-8")
        if "SendOnLink" in source or "peers" in source or "InterBrokerClient" in source:
            yield from ((path.name, node) for node in ast.walk(ast.parse(source)) if isinstance(node, ast.Call))


def apis_sent_by(file_name: str, call: ast.Call) -> list[ApiKey]:
    """Returns the APIs that a call sends, if it is one of `InterBrokerClient.send`. No other `send` takes a deadline."""
    is_send = isinstance(call.func, ast.Attribute) and call.func.attr == "send"
    if not is_send or "deadline_ms" not in [keyword.arg for keyword in call.keywords]:
        return []
    api = ast.unparse(call.args[1])
    if (file_name, api) == ("share_groups.py", "api"):
        return SHARE_STATE_KEYS
    assert api.startswith("ApiKey."), f"{file_name}:{call.lineno}: this test cannot tell which APIs `{api}` stands for"
    return [ApiKey[api.removeprefix("ApiKey.")]]


def messages_between_nodes() -> set[Message]:
    found: set[Message] = {*get_args(messages.RaftMessage), *get_args(ControlMessage), ApiKey.FETCH, *SASL_KEYS}
    for file_name, call in broker_calls():
        found.update(apis_sent_by(file_name, call))
    return found - {RaftFrame}


@pytest.mark.slow
def test_every_message_between_nodes_has_a_known_handler() -> None:
    assert messages_between_nodes() == set(HANDLERS)


@pytest.mark.slow
def test_nodes_have_no_other_way_to_send_a_message() -> None:
    senders = {file_name for file_name, call in broker_calls() if ast.unparse(call.func).endswith("SendOnLink")}
    assert senders == {"control_links.py", "fetch_links.py", "inter_broker_client.py"}


def test_every_handler_states_what_a_late_copy_does() -> None:
    handlers = {handler for each in HANDLERS.values() for handler in each}
    without = [f"{each.__module__}.{each.__qualname__}" for each in handlers if f"\n\n{STATEMENT}" not in (inspect.getdoc(each) or "")]
    assert sorted(without) == []


@pytest.mark.slow
def test_every_statement_has_a_test() -> None:
    for module in pkgutil.iter_modules(tests.late_requests.__path__, prefix="tests.late_requests."):
        importlib.import_module(module.name)
    importlib.import_module("tests.simulation.test_late_markers")
    importlib.import_module("tests.simulation.test_damage_on_several_replicas")
    assert set(HANDLERS) - COVERED == set()
