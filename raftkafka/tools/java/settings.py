"""Validates client configs like the Java clients do at startup, with the same messages for wrong types and conflicting values.

librdkafka's own validation has other messages and misses some of these errors.

Sources: ProducerConfig and ConsumerConfig of Apache Kafka 4.3.1, as its console tools report them; KIP-679 (idempotence by default).
"""

from __future__ import annotations

from collections.abc import Mapping

from raftkafka.tools.errors import ToolError
from raftkafka.tools.java.numbers import is_integer

CONFIG_EXCEPTION = "org.apache.kafka.common.config.ConfigException"
MAX_IN_FLIGHT = 5
DEFAULT_LINGER_MS = 5
DEFAULT_REQUEST_TIMEOUT_MS = 30_000

_CHOICES: Mapping[str, tuple[str, ...]] = {
    "acks": ("all", "-1", "0", "1"),
    "compression.type": ("none", "gzip", "snappy", "lz4", "zstd"),
    "isolation.level": ("read_committed", "read_uncommitted"),
}
_TYPES: Mapping[str, str] = {
    **dict.fromkeys(
        """
        auto.commit.interval.ms batch.size delivery.timeout.ms fetch.max.bytes fetch.max.wait.ms fetch.min.bytes heartbeat.interval.ms
        max.in.flight.requests.per.connection max.partition.fetch.bytes max.poll.interval.ms max.poll.records max.request.size
        receive.buffer.bytes request.timeout.ms retries send.buffer.bytes session.timeout.ms transaction.timeout.ms
        """.split(),  # noqa: SIM905
        "INT",
    ),
    **dict.fromkeys("buffer.memory connections.max.idle.ms linger.ms max.block.ms metadata.max.age.ms retry.backoff.ms".split(), "LONG"),  # noqa: SIM905
}
_BITS = {"INT": 32, "LONG": 64}


def check_values(settings: Mapping[str, str]) -> None:
    """Raises `ToolError` for a value that has the wrong type or is not one of the allowed values."""
    for key, value in settings.items():
        kind = _TYPES.get(key)
        if kind is not None and not is_integer(value.strip(), bits=_BITS[kind]):
            raise config_error(f"Invalid value {value} for configuration {key}: Not a number of type {kind}")
        choices = _CHOICES.get(key)
        if choices is not None and value not in choices:
            raise config_error(f"Invalid value {value} for configuration {key}: String must be one of: {', '.join(choices)}")


def check_producer(settings: Mapping[str, str]) -> None:
    """Raises `ToolError` for invalid or conflicting producer configs."""
    check_values(settings)
    is_explicit = settings.get("enable.idempotence", "").lower() == "true"
    if is_explicit and settings.get("retries") == "0":
        raise config_error("Must set retries to non-zero when using the idempotent producer.")
    if is_explicit and settings.get("acks", "all") not in ("all", "-1"):
        raise config_error("Must set acks to all in order to use the idempotent producer. Otherwise we cannot guarantee idempotence.")
    in_flight = int(settings.get("max.in.flight.requests.per.connection", MAX_IN_FLIGHT))
    if in_flight > MAX_IN_FLIGHT and may_be_idempotent(settings):
        raise config_error(
            f"To use the idempotent producer, max.in.flight.requests.per.connection must be set to at most 5. Current value is {in_flight}."
        )
    waiting_ms = int(settings.get("linger.ms", DEFAULT_LINGER_MS)) + int(settings.get("request.timeout.ms", DEFAULT_REQUEST_TIMEOUT_MS))
    if int(settings.get("delivery.timeout.ms", waiting_ms)) < waiting_ms:
        raise config_error("delivery.timeout.ms should be equal to or larger than linger.ms + request.timeout.ms")


def may_be_idempotent(settings: Mapping[str, str]) -> bool:
    """Returns whether a producer is idempotent. It is, unless idempotence is disabled, `acks` is not all, or `retries` is 0."""
    if settings.get("enable.idempotence", "true").lower() != "true":
        return False
    return settings.get("acks", "all") in ("all", "-1") and settings.get("retries") != "0"


def config_error(text: str) -> ToolError:
    """Returns a `ToolError` that looks like a Java ConfigException."""
    return ToolError(f"{CONFIG_EXCEPTION}: {text}")
