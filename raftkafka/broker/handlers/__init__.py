"""The request handlers, one module per API key. The five share state APIs share one module.

Each module has a function that handles a request and a function that builds an error response. Its docstring lists the supported versions,
the behaviour, and anything that is not implemented.

Read `responder.py` first, then `produce.py`, `fetch.py` and `metadata.py`. Most other handlers only pass the request to a coordinator or to
the active controller. `support_table.py` generates the table of supported APIs.

A module is imported at the first request for its API, so that a broker starts faster and uses less memory.
"""

from __future__ import annotations

import importlib
from collections.abc import Callable, Mapping
from typing import Any

import attrs

from raftkafka.broker.handlers.responder import ErrorResponseBuilder, Respond
from raftkafka.broker.requests.context import RequestContext
from raftkafka.broker.services import Services

SUPPORTED_APIS: Mapping[int, str] = {
    0: "produce",
    1: "fetch",
    2: "list_offsets",
    3: "metadata",
    8: "offset_commit",
    9: "offset_fetch",
    10: "find_coordinator",
    11: "join_group",
    12: "heartbeat",
    13: "leave_group",
    14: "sync_group",
    15: "describe_groups",
    16: "list_groups",
    17: "sasl_handshake",
    18: "api_versions",
    19: "create_topics",
    20: "delete_topics",
    21: "delete_records",
    22: "init_producer_id",
    23: "offset_for_leader_epoch",
    24: "add_partitions_to_txn",
    25: "add_offsets_to_txn",
    26: "end_txn",
    27: "write_txn_markers",
    28: "txn_offset_commit",
    29: "describe_acls",
    30: "create_acls",
    31: "delete_acls",
    32: "describe_configs",
    33: "alter_configs",
    34: "alter_replica_log_dirs",
    35: "describe_log_dirs",
    36: "sasl_authenticate",
    37: "create_partitions",
    42: "delete_groups",
    43: "elect_leaders",
    44: "incremental_alter_configs",
    45: "alter_partition_reassignments",
    46: "list_partition_reassignments",
    47: "offset_delete",
    48: "describe_client_quotas",
    49: "alter_client_quotas",
    50: "describe_user_scram_credentials",
    51: "alter_user_scram_credentials",
    55: "describe_quorum",
    57: "update_features",
    60: "describe_cluster",
    61: "describe_producers",
    64: "unregister_broker",
    65: "describe_transactions",
    66: "list_transactions",
    68: "consumer_group_heartbeat",
    69: "consumer_group_describe",
    74: "list_config_resources",
    75: "describe_topic_partitions",
    76: "share_group_heartbeat",
    77: "share_group_describe",
    78: "share_fetch",
    79: "share_acknowledge",
    80: "add_raft_voter",
    81: "remove_raft_voter",
    83: "share_group_state",
    84: "share_group_state",
    85: "share_group_state",
    86: "share_group_state",
    87: "share_group_state",
    90: "describe_share_group_offsets",
    91: "alter_share_group_offsets",
    92: "delete_share_group_offsets",
}
"""The module of each API that is supported and advertised."""

CUSTOM_APIS: Mapping[int, str] = {10_001: "balance_cluster", 10_002: "describe_failures", 10_003: "find_transaction_owners"}
"""The module of each API that is specific to raftkafka. These are supported but not advertised."""

Handle = Callable[[Services, Any, RequestContext, Respond], None]


@attrs.frozen
class Handler:
    """The two entry points of a handler module."""

    handle: Handle
    error_response: ErrorResponseBuilder


_loaded: dict[int, Handler] = {}


def handler(api_key: int) -> Handler:
    """Returns the handler of a supported API, and imports its module if necessary."""
    found = _loaded.get(api_key)
    if found is None:
        module = importlib.import_module(f"{__name__}.{SUPPORTED_APIS.get(api_key) or CUSTOM_APIS[api_key]}")
        found = _loaded[api_key] = Handler(module.handle, module.error_response)
    return found
