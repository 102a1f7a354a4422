"""The request handlers, one module per API key. The five share state APIs share one module.

Each module has a function `handle` that handles a request. It also has a function `error_response` that builds an error response, unless
the response needs only its top-level error fields. Its docstring lists the supported versions, the behaviour, and anything that is not
implemented.

Read `responder.py` first, then `produce.py`, `fetch.py` and `metadata.py`. Most other handlers only pass the request to a coordinator or to
the active controller. `support_table.py` generates the table of supported APIs.

A module is imported at the first request for its API, so that a broker starts faster and uses less memory.
"""

from __future__ import annotations

import functools
import importlib
from collections.abc import Callable, Mapping
from typing import Any

import attrs

from raftkafka.base.errors import ApiError
from raftkafka.broker.handlers.responder import ErrorResponseBuilder, Respond
from raftkafka.broker.requests.context import RequestContext
from raftkafka.broker.services import Services
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.protocol.registry import APIS

SUPPORTED_APIS: Mapping[int, str] = {
    ApiKey.PRODUCE: "produce",
    ApiKey.FETCH: "fetch",
    ApiKey.LIST_OFFSETS: "list_offsets",
    ApiKey.METADATA: "metadata",
    ApiKey.OFFSET_COMMIT: "offset_commit",
    ApiKey.OFFSET_FETCH: "offset_fetch",
    ApiKey.FIND_COORDINATOR: "find_coordinator",
    ApiKey.JOIN_GROUP: "join_group",
    ApiKey.HEARTBEAT: "heartbeat",
    ApiKey.LEAVE_GROUP: "leave_group",
    ApiKey.SYNC_GROUP: "sync_group",
    ApiKey.DESCRIBE_GROUPS: "describe_groups",
    ApiKey.LIST_GROUPS: "list_groups",
    ApiKey.SASL_HANDSHAKE: "sasl_handshake",
    ApiKey.API_VERSIONS: "api_versions",
    ApiKey.CREATE_TOPICS: "create_topics",
    ApiKey.DELETE_TOPICS: "delete_topics",
    ApiKey.DELETE_RECORDS: "delete_records",
    ApiKey.INIT_PRODUCER_ID: "init_producer_id",
    ApiKey.OFFSET_FOR_LEADER_EPOCH: "offset_for_leader_epoch",
    ApiKey.ADD_PARTITIONS_TO_TXN: "add_partitions_to_txn",
    ApiKey.ADD_OFFSETS_TO_TXN: "add_offsets_to_txn",
    ApiKey.END_TXN: "end_txn",
    ApiKey.WRITE_TXN_MARKERS: "write_txn_markers",
    ApiKey.TXN_OFFSET_COMMIT: "txn_offset_commit",
    ApiKey.DESCRIBE_ACLS: "describe_acls",
    ApiKey.CREATE_ACLS: "create_acls",
    ApiKey.DELETE_ACLS: "delete_acls",
    ApiKey.DESCRIBE_CONFIGS: "describe_configs",
    ApiKey.ALTER_CONFIGS: "alter_configs",
    ApiKey.ALTER_REPLICA_LOG_DIRS: "alter_replica_log_dirs",
    ApiKey.DESCRIBE_LOG_DIRS: "describe_log_dirs",
    ApiKey.SASL_AUTHENTICATE: "sasl_authenticate",
    ApiKey.CREATE_PARTITIONS: "create_partitions",
    ApiKey.DELETE_GROUPS: "delete_groups",
    ApiKey.ELECT_LEADERS: "elect_leaders",
    ApiKey.INCREMENTAL_ALTER_CONFIGS: "incremental_alter_configs",
    ApiKey.ALTER_PARTITION_REASSIGNMENTS: "alter_partition_reassignments",
    ApiKey.LIST_PARTITION_REASSIGNMENTS: "list_partition_reassignments",
    ApiKey.OFFSET_DELETE: "offset_delete",
    ApiKey.DESCRIBE_CLIENT_QUOTAS: "describe_client_quotas",
    ApiKey.ALTER_CLIENT_QUOTAS: "alter_client_quotas",
    ApiKey.DESCRIBE_USER_SCRAM_CREDENTIALS: "describe_user_scram_credentials",
    ApiKey.ALTER_USER_SCRAM_CREDENTIALS: "alter_user_scram_credentials",
    ApiKey.DESCRIBE_QUORUM: "describe_quorum",
    ApiKey.UPDATE_FEATURES: "update_features",
    ApiKey.DESCRIBE_CLUSTER: "describe_cluster",
    ApiKey.DESCRIBE_PRODUCERS: "describe_producers",
    ApiKey.UNREGISTER_BROKER: "unregister_broker",
    ApiKey.DESCRIBE_TRANSACTIONS: "describe_transactions",
    ApiKey.LIST_TRANSACTIONS: "list_transactions",
    ApiKey.CONSUMER_GROUP_HEARTBEAT: "consumer_group_heartbeat",
    ApiKey.CONSUMER_GROUP_DESCRIBE: "consumer_group_describe",
    ApiKey.LIST_CONFIG_RESOURCES: "list_config_resources",
    ApiKey.DESCRIBE_TOPIC_PARTITIONS: "describe_topic_partitions",
    ApiKey.SHARE_GROUP_HEARTBEAT: "share_group_heartbeat",
    ApiKey.SHARE_GROUP_DESCRIBE: "share_group_describe",
    ApiKey.SHARE_FETCH: "share_fetch",
    ApiKey.SHARE_ACKNOWLEDGE: "share_acknowledge",
    ApiKey.ADD_RAFT_VOTER: "add_raft_voter",
    ApiKey.REMOVE_RAFT_VOTER: "remove_raft_voter",
    ApiKey.INITIALIZE_SHARE_GROUP_STATE: "share_group_state",
    ApiKey.READ_SHARE_GROUP_STATE: "share_group_state",
    ApiKey.WRITE_SHARE_GROUP_STATE: "share_group_state",
    ApiKey.DELETE_SHARE_GROUP_STATE: "share_group_state",
    ApiKey.READ_SHARE_GROUP_STATE_SUMMARY: "share_group_state",
    ApiKey.DESCRIBE_SHARE_GROUP_OFFSETS: "describe_share_group_offsets",
    ApiKey.ALTER_SHARE_GROUP_OFFSETS: "alter_share_group_offsets",
    ApiKey.DELETE_SHARE_GROUP_OFFSETS: "delete_share_group_offsets",
}
"""The module of each API that is supported and advertised."""

CUSTOM_APIS: Mapping[int, str] = {
    ApiKey.BALANCE_CLUSTER: "balance_cluster",
    ApiKey.DESCRIBE_FAILURES: "describe_failures",
}
"""The module of each API that is specific to raftkafka. These are supported but not advertised."""

Handle = Callable[[Services, Any, RequestContext, Respond], None]


@attrs.frozen
class Handler:
    """The two entry points of a handler module."""

    handle: Handle
    error_response: ErrorResponseBuilder


@functools.cache
def handler(api_key: int) -> Handler:
    """Returns the handler of a supported API, and imports its module if necessary."""
    module = importlib.import_module(f"{__name__}.{SUPPORTED_APIS.get(api_key) or CUSTOM_APIS[api_key]}")
    error_response = getattr(module, "error_response", functools.partial(_top_level_error, APIS[api_key].response))
    return Handler(module.handle, error_response)


def _top_level_error(response_class: type[Any], request: Any, error: ApiError, version: int) -> Any:
    """Builds a response with the error's code, and with its message if the API has a field for one."""
    response = response_class(error_code=error.code)
    if hasattr(response, "error_message"):
        response.error_message = error.message or None
    return response
