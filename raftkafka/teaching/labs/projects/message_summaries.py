"""Summarizes the messages of a project in the words that the viewer understands (`trace/viewer/traffic.js`)."""

from __future__ import annotations

from raftkafka.teaching.labs.projects.interface import CLIENT, CONTROLLER, Message, fields_of
from raftkafka.teaching.labs.projects.value_text import fields_text
from raftkafka.trace import messages as trace
from raftkafka.trace.messages import Kind
from raftkafka.trace.replica_states import QUORUM


def summary_of(message: Message, subject: str, request: Message | None = None) -> trace.Message:
    """Returns the summary of a message about a log. `request` is the client's request that the message responds to, if any."""
    name = message.type.removesuffix("Response") or message.type
    is_response = name != message.type
    if subject == QUORUM:
        kind = Kind.CLIENT if request is not None or message.sender == CLIENT else Kind.RAFT
        text = f"{_raft_label(message)} ({fields_text(message)})"
    else:
        kinds = {"Produce": Kind.PRODUCE, "Consume": Kind.CONSUME, "AlterPartition": Kind.CONTROL}
        kind = Kind.CONTROL if message.sender == CONTROLLER else kinds.get(name, Kind.FETCH)
        acks = "acks -1; " if message.type == "Produce" else ""
        text = f"{acks}{subject} {_kafka_label(message, request) or f'({fields_text(message)})'}"
    return trace.Message(kind=kind, name=name, is_response=is_response, text=text)


def _raft_label(message: Message) -> str:
    fields = fields_of(message)
    if message.type == "AppendEntries":
        first, last = message.prev_log_index + 1, message.prev_log_index + len(message.entries)
        return "heartbeat" if last < first else f"index {first}" if first == last else f"index {first}–{last}"
    if message.type == "InstallSnapshot":
        return f"index 1–{message.last_included_index}"
    outcome = next((name for name in ("success", "vote_granted") if name in fields), None)
    return f"{outcome}={bool(fields[outcome])}" if outcome else f"term {fields['term']}" if type(fields.get("term")) is int else ""


def _kafka_label(message: Message, request: Message | None) -> str:
    fields = fields_of(message)
    if request is not None and "error" in fields:
        return str(fields["error"])
    if request is not None and request.type == "Produce":
        return f"at {message.offset}"
    if request is not None:
        return f"{request.offset}..{request.offset + len(message.values) - 1} of epoch ?" if message.values else ""
    if message.sender == CLIENT:
        return "1 records" if message.type == "Produce" else f"from {message.offset}"
    if message.type == "Fetch":
        return f"from {message.fetch_offset} ({fields_text(message)})"
    if message.type == "AlterPartition" or message.sender == CONTROLLER:
        return f"isr {','.join(map(str, message.isr))} ({fields_text(message)})"
    return ""
