"""For each API, when a client sends it, and which errors the failure of a broker can cause in Apache Kafka 4.3.1.

The comments name the classes of Apache Kafka that send the errors. The table leaves out errors that report a lasting change, such as
UNKNOWN_MEMBER_ID, PRODUCER_FENCED and OFFSET_OUT_OF_RANGE, because the brokers' next response would contradict them. Pauses and
truncations cause the real ones. Likewise, only an offline partition causes LEADER_NOT_AVAILABLE in the metadata.

A request that any broker serves from its own state, such as DescribeConfigs or DescribeCluster, has no errors.
"""

from __future__ import annotations

import enum
from collections.abc import Mapping, Sequence

import attrs

from jepsen_like.application.activity import DATA_KEYS, HEARTBEAT_KEYS
from jepsen_like.application.faults.situations import Situation
from jepsen_like.application.measurements import Measurements
from jepsen_like.application.thresholds import HEARTBEAT_INTERVAL_S
from raftkafka.base.errors import ErrorCode
from raftkafka.protocol.api_keys import ApiKey

_PURGE_INTERVAL_S = 30.0
"""How often Kafka Streams sends DeleteRecords by default (`repartition.purge.interval.ms`)."""


class Feature(enum.Enum):
    """Something that a request must have in order to get an error."""

    ACKS_ALL = enum.auto()
    LEADER_EPOCH = enum.auto()
    TRANSACTIONAL_ID = enum.auto()


@attrs.frozen
class Error:
    """An error code, and the conditions under which Apache Kafka sends it."""

    code: ErrorCode
    is_after_effect: bool = False
    """Whether the broker has executed the request."""
    needs: Feature | None = None
    versions: range = range(1 << 15)
    needs_election: bool = False
    """Whether it tells the client that a new leader epoch exists."""


@attrs.frozen
class Api:
    """The situations in which a client sends a request, and its errors. Errors that leave the client in doubt come first."""

    situations: Sequence[Situation]
    errors: Sequence[Error] = ()


def _from(version: int) -> range:
    return range(version, 1 << 15)


_WITH_RECORDS = (Situation.BUSY, Situation.LAST_RECORD)
_ALWAYS = (Situation.BUSY, Situation.IDLE)
_STARTING = (Situation.START,)
_JOINING = (Situation.REBALANCE, Situation.START)

# ReplicaManager and Partition
NOT_LEADER = Error(ErrorCode.NOT_LEADER_OR_FOLLOWER)
_STORAGE = Error(ErrorCode.KAFKA_STORAGE_ERROR)
_EPOCHS = (
    Error(ErrorCode.UNKNOWN_LEADER_EPOCH, needs=Feature.LEADER_EPOCH),
    Error(ErrorCode.FENCED_LEADER_EPOCH, needs=Feature.LEADER_EPOCH, needs_election=True),
)

# GroupCoordinatorService and TransactionStateManager, when the coordinator has moved, is shutting down, or is loading its partition
_MOVED = (Error(ErrorCode.NOT_COORDINATOR), Error(ErrorCode.COORDINATOR_NOT_AVAILABLE))
_LOADING = Error(ErrorCode.COORDINATOR_LOAD_IN_PROGRESS)
# CoordinatorOperationExceptionHelper and TransactionStateManager, when the coordinator's record is appended but not acknowledged
_UNACKNOWLEDGED = tuple(attrs.evolve(error, is_after_effect=True) for error in _MOVED)
_GROUP_WRITE = (*_UNACKNOWLEDGED, _LOADING, *_MOVED)
# TransactionCoordinator, while a failed broker delays an earlier write or the markers of the previous transaction
_CONCURRENT = Error(ErrorCode.CONCURRENT_TRANSACTIONS)
_TRANSACTION_WRITE = (*_GROUP_WRITE, _CONCURRENT)
_UNAVAILABLE = Error(ErrorCode.COORDINATOR_NOT_AVAILABLE)

# ForwardingManager, while no controller responds. The broker itself retries after NOT_CONTROLLER, so its clients never get that error.
_TIMED_OUT = Error(ErrorCode.REQUEST_TIMED_OUT)
_TIMED_OUT_AFTER_EFFECT = attrs.evolve(_TIMED_OUT, is_after_effect=True)
# ReplicaManager sends the first two while it waits for the followers.
_LEADER_WRITE = (_TIMED_OUT_AFTER_EFFECT, attrs.evolve(NOT_LEADER, is_after_effect=True), NOT_LEADER, _STORAGE)

_CONTROLLER_WRITE_KEYS = (
    ApiKey.CREATE_TOPICS,
    ApiKey.DELETE_TOPICS,
    ApiKey.CREATE_PARTITIONS,
    ApiKey.ALTER_CONFIGS,
    ApiKey.INCREMENTAL_ALTER_CONFIGS,
    ApiKey.CREATE_ACLS,
    ApiKey.DELETE_ACLS,
    ApiKey.ALTER_CLIENT_QUOTAS,
    ApiKey.ALTER_USER_SCRAM_CREDENTIALS,
    ApiKey.ELECT_LEADERS,
    ApiKey.ALTER_PARTITION_REASSIGNMENTS,
    ApiKey.UPDATE_FEATURES,
    ApiKey.UNREGISTER_BROKER,
    ApiKey.ADD_RAFT_VOTER,
    ApiKey.REMOVE_RAFT_VOTER,
)
_CONTROLLER_READ_KEYS = (ApiKey.LIST_PARTITION_REASSIGNMENTS, ApiKey.DESCRIBE_QUORUM)
_COORDINATOR_WRITE_KEYS = (ApiKey.DELETE_GROUPS, ApiKey.OFFSET_DELETE, ApiKey.ALTER_SHARE_GROUP_OFFSETS, ApiKey.DELETE_SHARE_GROUP_OFFSETS)
_COORDINATOR_READ_KEYS = (ApiKey.DESCRIBE_GROUPS, ApiKey.CONSUMER_GROUP_DESCRIBE, ApiKey.SHARE_GROUP_DESCRIBE, ApiKey.DESCRIBE_TRANSACTIONS)

APIS: Mapping[int, Api] = {
    ApiKey.PRODUCE: Api(
        (*_WITH_RECORDS, Situation.BURST),
        (
            # DelayedProduce sends the first three while it waits for the followers.
            Error(ErrorCode.NOT_ENOUGH_REPLICAS_AFTER_APPEND, is_after_effect=True, needs=Feature.ACKS_ALL),
            Error(ErrorCode.REQUEST_TIMED_OUT, is_after_effect=True, needs=Feature.ACKS_ALL),
            Error(ErrorCode.NOT_LEADER_OR_FOLLOWER, is_after_effect=True, needs=Feature.ACKS_ALL),
            NOT_LEADER,
            Error(ErrorCode.NOT_ENOUGH_REPLICAS, needs=Feature.ACKS_ALL),
            Error(ErrorCode.KAFKA_STORAGE_ERROR, versions=_from(4)),
        ),
    ),
    ApiKey.FETCH: Api((*_ALWAYS, Situation.BURST), (NOT_LEADER, Error(ErrorCode.KAFKA_STORAGE_ERROR, versions=_from(6)), *_EPOCHS)),
    # SharePartition rolls back an acknowledgement that the share coordinator has not confirmed, so no error comes after the effect.
    ApiKey.SHARE_FETCH: Api(_ALWAYS, (NOT_LEADER, _STORAGE, _UNAVAILABLE)),
    # A former leader no longer knows the share-partition (SharePartitionManager).
    ApiKey.SHARE_ACKNOWLEDGE: Api(_WITH_RECORDS, (_UNAVAILABLE, NOT_LEADER, Error(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION))),
    ApiKey.LIST_OFFSETS: Api(
        (Situation.OFFSET_RESET, *_JOINING),
        (
            NOT_LEADER,
            Error(ErrorCode.OFFSET_NOT_AVAILABLE, versions=_from(5)),
            Error(ErrorCode.LEADER_NOT_AVAILABLE, versions=range(5)),
            _STORAGE,
            *_EPOCHS,
        ),
    ),
    ApiKey.OFFSET_FOR_LEADER_EPOCH: Api((Situation.ELECTION, Situation.START), (NOT_LEADER, _STORAGE, *_EPOCHS)),
    ApiKey.API_VERSIONS: Api((Situation.RECONNECT, Situation.START)),
    ApiKey.METADATA: Api((Situation.ELECTION, Situation.START)),
    # KafkaApis, while the coordinator's partition has no leader
    ApiKey.FIND_COORDINATOR: Api((Situation.ELECTION, Situation.START), (_UNAVAILABLE,)),
    ApiKey.JOIN_GROUP: Api(_JOINING, (_LOADING, *_MOVED)),
    # A failed write of the assignment begins another rebalance (GroupMetadataManager).
    # The coordinator has just accepted the member's JoinGroup. To be loading, it would have to move away and back between the two requests.
    ApiKey.SYNC_GROUP: Api(_JOINING, (*_UNACKNOWLEDGED, *_MOVED, Error(ErrorCode.REBALANCE_IN_PROGRESS))),
    # A coordinator that is loading accepts every classic heartbeat.
    ApiKey.HEARTBEAT: Api(_ALWAYS, _MOVED),
    ApiKey.CONSUMER_GROUP_HEARTBEAT: Api(_ALWAYS, _GROUP_WRITE),
    ApiKey.SHARE_GROUP_HEARTBEAT: Api(_ALWAYS, _GROUP_WRITE),
    ApiKey.LEAVE_GROUP: Api((Situation.SHUTDOWN,), _GROUP_WRITE),
    ApiKey.OFFSET_FETCH: Api(_JOINING, (_LOADING, *_MOVED)),
    ApiKey.OFFSET_COMMIT: Api(_WITH_RECORDS, _GROUP_WRITE),
    # Any broker serves a producer without a transactional id, but must first get producer ids from the controller (RPCProducerIdManager).
    ApiKey.INIT_PRODUCER_ID: Api(
        _STARTING,
        (_LOADING, *(attrs.evolve(error, needs=Feature.TRANSACTIONAL_ID) for error in (*_UNACKNOWLEDGED, *_MOVED, _CONCURRENT))),
    ),
    ApiKey.ADD_PARTITIONS_TO_TXN: Api(_WITH_RECORDS, _TRANSACTION_WRITE),
    ApiKey.ADD_OFFSETS_TO_TXN: Api(_WITH_RECORDS, _TRANSACTION_WRITE),
    ApiKey.TXN_OFFSET_COMMIT: Api(_WITH_RECORDS, (*_UNACKNOWLEDGED, attrs.evolve(_LOADING, versions=_from(2)), *_MOVED)),
    ApiKey.END_TXN: Api(_WITH_RECORDS, _TRANSACTION_WRITE),
    **dict.fromkeys(_CONTROLLER_WRITE_KEYS, Api(_STARTING, (_TIMED_OUT_AFTER_EFFECT, _TIMED_OUT))),
    **dict.fromkeys(_CONTROLLER_READ_KEYS, Api(_STARTING, (_TIMED_OUT,))),
    **dict.fromkeys(_COORDINATOR_WRITE_KEYS, Api(_STARTING, _GROUP_WRITE)),
    **dict.fromkeys(_COORDINATOR_READ_KEYS, Api(_STARTING, (_LOADING, *_MOVED))),
    # Each broker lists what it coordinates, so none of them is the wrong coordinator.
    **dict.fromkeys((ApiKey.LIST_GROUPS, ApiKey.LIST_TRANSACTIONS), Api(_STARTING, (_LOADING, _UNAVAILABLE))),
    # GroupCoordinatorService does not read the group for a request that lists its partitions.
    ApiKey.DESCRIBE_SHARE_GROUP_OFFSETS: Api(_STARTING, (_UNAVAILABLE,)),
    ApiKey.DELETE_RECORDS: Api((Situation.START, Situation.BUSY), _LEADER_WRITE),
    ApiKey.WRITE_TXN_MARKERS: Api(_STARTING, _LEADER_WRITE),
    # A follower serves this request too, so an election causes no error (ReplicaManager).
    ApiKey.DESCRIBE_PRODUCERS: Api(_STARTING, (_STORAGE,)),
}


def api_of(api_key: int) -> Api:
    """Returns the entry of an API. A service usually sends any other request at its start, for example to describe a topic."""
    return APIS.get(api_key, Api(_STARTING))


def usual_interval_s(api_key: int, measured: Measurements) -> float | None:
    """Returns the time between two requests of a busy application, or None if only an event makes it send one."""
    if Situation.BUSY not in api_of(api_key).situations:
        return None
    if api_key in HEARTBEAT_KEYS:
        return HEARTBEAT_INTERVAL_S
    if api_key == ApiKey.DELETE_RECORDS:
        return _PURGE_INTERVAL_S
    if api_key in DATA_KEYS:
        return measured.send_interval_s or 0.0
    return measured.commit_interval_s or measured.send_interval_s or 0.0
