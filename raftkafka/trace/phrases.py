"""Turns the events that nodes report into a category, a log name, and a sentence with epochs and offsets.

The sentences are in `base/texts/nodes.toml`.
"""

from __future__ import annotations

import enum
from collections.abc import Mapping
from typing import Any

import attrs

from raftkafka.base.observed import ObservedEvent
from raftkafka.base.texts import ENGLISH, PLACEHOLDER, Phrase, joined, named, phrase, templates_of
from raftkafka.trace.replica_states import QUORUM


class Category(enum.Enum):
    """The category of an event, which is a column of the event log."""

    FAULT = "fault"
    MACHINE = "machine"
    ELECTION = "election"
    LEADER = "leader"
    ISR = "isr"
    HIGH_WATERMARK = "hw"
    LOG = "log"
    BROKER = "broker"
    TOPIC = "topic"
    GROUP = "group"
    CLIENT = "client"
    RAFT = "raft"
    CONTROL = "control"
    MESSAGE = "message"
    VIOLATION = "VIOLATION"
    NODE = "node"


@attrs.frozen
class Description:
    """The description of an event. `where` is a partition, the quorum, or empty."""

    what: Category
    where: str
    text: str


Fields = Mapping[str, Any]

_LOG_KINDS = ("log-", "stray-log", "torn-tail", "fetched-records", "files-", "checkpoint-", "directory-")
_GROUP_KINDS = ("group-", "coordinator-")

REPEATED = ("metadata-leader",)
"""Event kinds that are omitted because another line has the same information."""


def describe(observed: ObservedEvent) -> Description | None:
    """Returns the description of an event, or None if another line has the same information."""
    kind, fields = observed.kind, observed.fields
    if kind in REPEATED:
        return None
    where = str(fields["partition"]) if "partition" in fields else ""
    if "partition" not in fields and (text := _sentence(f"nodes.election.{kind}", fields)):
        return Description(Category.ELECTION, QUORUM, text)
    if not where and (text := _sentence(f"nodes.quorum-log.{kind}", fields)):
        return Description(Category.LOG, QUORUM, text)
    for what in (Category.LEADER, Category.ISR, Category.TOPIC, Category.BROKER, Category.FAULT):
        if text := _sentence(f"nodes.{what.value}.{kind}", fields):
            return Description(what, where, text)
    if kind.startswith(_GROUP_KINDS):
        # Coordinators identify a partition of `__consumer_offsets` by its number only.
        where = f"__consumer_offsets-{where}" if where.isdigit() else where
        return Description(Category.GROUP, where, _listing(kind, fields, subject="group"))
    return Description(Category.LOG if kind.startswith(_LOG_KINDS) else Category.NODE, where, _listing(kind, fields))


def error_text(name: str) -> str:
    """Returns the name of one of Kafka's errors, with an explanation as its translation. Any other text stays as it is."""
    return name if isinstance(name, Phrase) else named(f"errors.{name}", name)


def _sentence(message_id: str, fields: Fields) -> str:
    """Returns a message with the fields as its values, or "" if there is no such message. A missing field is shown as a question mark."""
    template = templates_of(message_id).get(ENGLISH)
    if template is None:
        return ""
    values = {found[1]: _value(fields.get(found[1], "?")) for found in PLACEHOLDER.finditer(template)}
    return phrase(message_id, **{name: error_text(value) if name == "error" else value for name, value in values.items()})


def _listing(kind: str, fields: Fields, subject: str = "") -> str:
    """Describes an event that has no sentence by its kind and its fields. The field `subject` comes first."""
    rest = " ".join(f"{name} {_value(value)}" for name, value in fields.items() if name not in ("partition", subject))
    name = f"{fields[subject]} " if subject in fields else ""
    return joined(": ", [named(f"nodes.other.{kind}", name + kind.replace("-", " "), group=fields.get("group", "?")), rest])


def _value(value: Any) -> str:
    if isinstance(value, list | tuple):
        return ",".join(map(str, value)) or phrase("events.none")
    return value if isinstance(value, Phrase) else str(value)
