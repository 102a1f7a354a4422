"""BalanceCluster (key 10001), version 0. This API exists only in raftkafka, and is not advertised.

The response shows the load of each broker and the moves of the next balancing round. With `execute`, the controller runs a round first.
Rates are per second.
"""

from __future__ import annotations

from raftkafka.protocol.schema import BOOL, BYTES, INT16, INT32, INT64, STRING, array, field, message, struct


@message("0", flexible="0+")
class BalanceClusterRequest:
    execute: bool = field(BOOL, "0+")
    timeout_ms: int = field(INT32, "0+", default=60000)


@struct
class BalanceClusterBroker:
    """`state` is active, fenced or shutting_down. The traffic is that of the partitions that the broker leads. Loads are in bytes per
    second.
    """

    broker_id: int = field(INT32, "0+")
    rack: str | None = field(STRING, "0+", nullable="0+", default=None)
    state: str = field(STRING, "0+")
    leaders: int = field(INT32, "0+")
    replicas: int = field(INT32, "0+")
    bytes_in: int = field(INT64, "0+")
    bytes_out: int = field(INT64, "0+")
    requests: int = field(INT64, "0+")
    load: int = field(INT64, "0+")
    load_after: int = field(INT64, "0+")


@struct
class BalanceClusterMove:
    """`kind` is leader or replica; `replicas_after` is empty for a move of leadership."""

    topic: str = field(STRING, "0+")
    partition: int = field(INT32, "0+")
    kind: str = field(STRING, "0+")
    source: int = field(INT32, "0+")
    target: int = field(INT32, "0+")
    replicas_after: list[int] = field(array(INT32), "0+")
    reason: str = field(STRING, "0+")


@struct
class BalanceClusterPartition:
    topic: str = field(STRING, "0+")
    partition: int = field(INT32, "0+")
    leader: int = field(INT32, "0+")
    replicas: list[int] = field(array(INT32), "0+")
    isr: list[int] = field(array(INT32), "0+")
    bytes_in: int = field(INT64, "0+")
    bytes_out: int = field(INT64, "0+")
    requests: int = field(INT64, "0+")
    size: int = field(INT64, "0+")
    resting_ms: int = field(INT64, "0+")


@struct
class BalanceClusterRecentMove:
    age_ms: int = field(INT64, "0+")
    topic: str = field(STRING, "0+")
    partition: int = field(INT32, "0+")
    kind: str = field(STRING, "0+")
    source: int = field(INT32, "0+")
    target: int = field(INT32, "0+")
    reason: str = field(STRING, "0+")


@message("0", flexible="0+")
class BalanceClusterResponse:
    throttle_time_ms: int = field(INT32, "0+")
    error_code: int = field(INT16, "0+")
    error_message: str | None = field(STRING, "0+", nullable="0+", default=None)
    strategy: str = field(STRING, "0+")
    settled: bool = field(BOOL, "0+")
    verdict: str = field(STRING, "0+")
    brokers: list[BalanceClusterBroker] = field(array(BalanceClusterBroker), "0+")
    moves: list[BalanceClusterMove] = field(array(BalanceClusterMove), "0+")
    partitions: list[BalanceClusterPartition] = field(array(BalanceClusterPartition), "0+")
    recent: list[BalanceClusterRecentMove] = field(array(BalanceClusterRecentMove), "0+")
    translations: bytes = field(BYTES, "0+", tag=0, default=b"")
    """A JSON list with the translations of the verdict, and then of the reason of each move and each recent move."""
