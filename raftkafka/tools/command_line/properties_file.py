"""Reads client configs from properties files (`--command-config`, `--producer.config`, `--consumer.config`) and `--command-property`.

`librdkafka_settings` translates Java client configs for confluent-kafka. Most keep their name, and some are renamed. Java-only configs
(serializers, interceptors, metrics) are ignored silently. Other configs that librdkafka lacks are ignored with a warning.

Sources: the configuration references of Apache Kafka 4.3 (clients) and of librdkafka 2.16 (CONFIGURATION.md).
"""

from __future__ import annotations

import re
import sys
from collections.abc import Iterable, Mapping
from typing import Any

from raftkafka.base.java_properties import PropertiesError, load_properties, read_properties_text
from raftkafka.base.java_text import split_list, trim_value
from raftkafka.base.text_files import UnreadableText
from raftkafka.broker.config.providers import ProviderError, resolve_settings
from raftkafka.tools.errors import ToolError, UsageError

_RENAMED: Mapping[str, tuple[str, int]] = {
    "fetch.max.wait.ms": ("fetch.wait.max.ms", 1),
    "send.buffer.bytes": ("socket.send.buffer.bytes", 1),
    "receive.buffer.bytes": ("socket.receive.buffer.bytes", 1),
    "max.request.size": ("message.max.bytes", 1),
    "buffer.memory": ("queue.buffering.max.kbytes", 1024),
}
"""Maps a Java key to librdkafka's key and to the divisor that converts its unit."""

_ONLY_JAVA = re.compile(
    r"(.*\.)?(serializer|deserializer)(\..*)?|interceptor\.classes|metrics?\..*|metric\.reporters|auto\.include\.jmx\.reporter|enable\.metrics\.push"
    r"|partitioner\.(adaptive\..*|availability\..*|ignore\.keys)|max\.poll\.records|default\.api\.timeout\.ms"
    r"|exclude\.internal\.topics|throw\.on\.fetch\..*|internal\..*|max\.block\.ms|reconnect\.backoff\.max|metadata\.max\.idle\.ms"
    r"|transaction\.two\.phase\.commit\.enable|share\..*|line\.reader|bootstrap\.controllers"
)
"""The keys that affect only a Java client, which are ignored without a warning."""

_ASSIGNORS = {
    "RangeAssignor": "range",
    "RoundRobinAssignor": "roundrobin",
    "CooperativeStickyAssignor": "cooperative-sticky",
    "StickyAssignor": "cooperative-sticky",
}
_PARTITIONERS = {"RoundRobinPartitioner": "random", "DefaultPartitioner": "murmur2_random", "UniformStickyPartitioner": "murmur2_random"}
_SECRET = re.compile(r"((?:password|secret|passphrase|jaas\.config|keystore\.key|key\.pem)\s*=|SCRAM-SHA-\d+=(?!.*password=)).*", re.DOTALL)
_CONFIG_NAME = re.compile(r"[a-zA-Z0-9_-]+(?:\.[a-zA-Z0-9_-]+)+|[a-z_]+")

_KNOWN = frozenset(
    """
    acks allow.auto.create.topics api.version.fallback.ms api.version.request api.version.request.timeout.ms auto.commit.interval.ms
    auto.offset.reset batch.num.messages batch.size bootstrap.servers broker.address.family broker.address.ttl builtin.features check.crcs
    client.dns.lookup client.id client.rack compression.codec compression.level compression.type connections.max.idle.ms
    coordinator.query.interval.ms debug delivery.timeout.ms dr_msg_cb enable.auto.commit enable.auto.offset.store enable.gapless.guarantee
    enable.idempotence enable.metrics.push enable.partition.eof fetch.error.backoff.ms fetch.max.bytes
    fetch.message.max.bytes fetch.min.bytes fetch.queue.backoff.ms fetch.wait.max.ms group.id group.instance.id group.protocol
    group.protocol.type group.remote.assignor heartbeat.interval.ms internal.termination.signal isolation.level linger.ms
    log.connection.close log.queue log.thread.name log_level max.in.flight max.in.flight.requests.per.connection max.partition.fetch.bytes
    max.poll.interval.ms message.copy.max.bytes message.max.bytes message.send.max.retries message.timeout.ms metadata.broker.list
    metadata.max.age.ms metadata.recovery.rebootstrap.trigger.ms metadata.recovery.strategy partition.assignment.strategy partitioner
    plugin.library.paths queue.buffering.backpressure.threshold queue.buffering.max.kbytes queue.buffering.max.messages
    queue.buffering.max.ms queued.max.messages.kbytes queued.min.messages receive.message.max.bytes reconnect.backoff.max.ms
    reconnect.backoff.ms request.required.acks request.timeout.ms retries retry.backoff.max.ms retry.backoff.ms
    session.timeout.ms socket.blocking.max.ms socket.connection.setup.timeout.ms socket.keepalive.enable socket.max.fails
    socket.nagle.disable socket.receive.buffer.bytes socket.send.buffer.bytes socket.timeout.ms
    statistics.interval.ms sticky.partitioning.linger.ms topic.blacklist
    topic.metadata.propagation.max.ms topic.metadata.refresh.fast.interval.ms topic.metadata.refresh.interval.ms
    topic.metadata.refresh.sparse transaction.timeout.ms transactional.id
    """.split()  # noqa: SIM905
)


def read_properties(path: str) -> dict[str, str]:
    """Returns the configs in a properties file, trimmed as Kafka trims them. Raises `ToolError`."""
    return {key.strip(): trim_value(key, value) for key, value in read_untrimmed_properties(path).items() if key.strip()}


def read_untrimmed_properties(path: str) -> dict[str, str]:
    """Returns the exact values, for formatters and readers: a separator may be a tab or end in a space."""
    try:
        return load_properties(read_properties_text(path), source=path)
    except OSError as error:
        raise ToolError(f"{path}: {(error.strerror or 'it cannot be read').lower()}") from None
    except UnreadableText as error:
        raise ToolError(f"{path}: {error}") from None
    except PropertiesError as error:
        raise ToolError(str(error)) from None


def resolved(settings: Mapping[str, str]) -> dict[str, str]:
    """Returns a client's settings with the placeholders of config providers replaced. Raises `ToolError`."""
    try:
        return resolve_settings(settings)
    except ProviderError as error:
        raise ToolError(str(error)) from None


def parse_settings(pairs: Iterable[str]) -> dict[str, str]:
    """Parses `key=value` arguments. As in Apache Kafka's tools, a key without `=` gets an empty value."""
    settings = {}
    for pair in pairs:
        key, _, value = pair.partition("=")
        if not key:
            raise UsageError(f"Invalid command line properties: {pair}")
        settings[key] = value
    return settings


def without_secrets(text: str) -> str:
    """Hides the first secret in an argument and everything after it, because the end of a mistyped secret is unknown."""
    return _SECRET.sub(r"\1[hidden]", text)


def librdkafka_settings(settings: Mapping[str, str]) -> dict[str, Any]:
    """Translates Java's client settings for confluent-kafka.

    A security setting that librdkafka cannot honour raises `ToolError`. Any other setting that it lacks is left out with a warning.
    """
    from raftkafka.client.security_keys import SECURITY_PREFIXES
    from raftkafka.tools.librdkafka.security import librdkafka_security

    settings = resolved(settings)
    translated = librdkafka_security(settings)
    for key, value in settings.items():
        if key.startswith(SECURITY_PREFIXES):
            continue
        if key == "partition.assignment.strategy":
            translated[key] = ",".join(_ASSIGNORS.get(name.rpartition(".")[2], name) for name in split_list(value))
        elif key in ("partitioner.class", "partitioner"):
            translated["partitioner"] = _PARTITIONERS.get(value.rpartition(".")[2], value)
        elif key in _RENAMED:
            name, unit = _RENAMED[key]
            translated[name] = str(int(value) // unit) if unit > 1 and value.isdecimal() else value
        elif key in _KNOWN:
            translated[key] = _lowered(key, value)
        elif not _ONLY_JAVA.fullmatch(key):
            # A line of a private key becomes a setting of its own when the backslash before it is missing.
            named = f"the setting {key}" if _CONFIG_NAME.fullmatch(key) else "a setting with an invalid name"
            print(f"WARNING: {named} is ignored: librdkafka, which this tool uses, does not have it.", file=sys.stderr)
    return translated


def _lowered(key: str, value: str) -> str:
    """Converts a value to lower case for the keys where librdkafka requires that."""
    return value.lower() if key in ("auto.offset.reset", "isolation.level", "compression.type", "group.protocol") else value
