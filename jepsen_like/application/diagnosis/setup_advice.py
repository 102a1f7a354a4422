"""Suggests the option that solves a problem which appeared before any fault. It names a cause only if a log or a broker shows a sign."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence

import attrs

from jepsen_like.application.activity import moved_times
from jepsen_like.application.checks.evidence import why_no_records
from jepsen_like.application.checks.losses import in_other_topics
from jepsen_like.application.diagnosis.broker_access import BrokerAccess
from jepsen_like.application.logs import Logs
from jepsen_like.application.observations import End, Observations
from jepsen_like.application.outputs.topics import SentRecord
from jepsen_like.application.pipeline import Traces
from jepsen_like.application.setup_problems import SetupProblem, Symptom
from jepsen_like.application.verdict import Criteria

_MAX_TOPICS = 10
_INPUT_TOPIC_ADVICE = "Name its input with --input-topic, which is `topic` under [input] in a file."
_BOOTSTRAP_ADVICE = (
    "The application must connect to KAFKA_BOOTSTRAP_SERVERS. If it reads another variable, set that with --env 'NAME={bootstrap}'."
)
_DETACHED_ADVICE = (
    "The --run command must stay in the foreground while the application runs. If it starts a container with -d, give the container's "
    "name with --container."
)
_FORMAT_ADVICE = (
    "The application seems to reject the input's format. Change it with --input-template and --input-header, or use --input-command."
)
_ADVICE_BY_LOG_PATTERN = {
    r"address already in use|EADDRINUSE|port \S+ (was |is )?already (in use|bound|allocated)|port is already allocated|BindException": (
        "A port is in use. Give each instance a free one, for example with --env 'PORT={port}'."
    ),
    r"container name .* is already in use": "Each instance needs a container of its own, for example --container 'billing-{instance}'.",
    r"same state directory|(failed|unable) to (acquire|obtain) (the )?(file |process )?lock|OverlappingFileLock|LockException": (
        "Two instances seem to share a directory. Give each its own, for example with --env 'STATE_DIR={dir}'."
    ),
    r"(localhost|127\.0\.0\.1|kafka):9092": _BOOTSTRAP_ADVICE,
    r"UNKNOWN_TOPIC_OR_PART|MissingSourceTopic|unknown topic|topic \S+ (does not exist|not found|is not present)": (
        "A topic is missing. Create it with --topics NAME."
    ),
    r"deseriali[sz]|unknown magic byte|DecodeError|InvalidProtocolBuffer|JsonParse|KeyError|unmarshal": _FORMAT_ADVICE,
    r"connection refused|ECONNREFUSED": "The application may need another service, such as a database. Start that with --setup.",
}
"""The first pattern that matches applies, so the more specific ones come first."""

_ADVICE_BY_SYMPTOM = {
    Symptom.STALE_OUTPUT: "An old result could hide a loss, so delete the old results with --setup.",
    Symptom.NO_INPUT: "An input command must read ids from its standard input, print each id that was accepted, and flush its output.",
    Symptom.REPEATED_OUTPUT: "If each input leads to several records by design, declare that with --output-count.",
    Symptom.VARYING_OUTPUT: (
        "If that is by design, declare the range with --output-count, such as 1-3, or use an output command that prints one line for "
        "each processed input."
    ),
    Symptom.MISNAMED_OUTPUT: "Correct --output-topic. If both names are right, add the other topic to --output-topic or to --topics.",
    Symptom.ONLY_DEAD_LETTERS: _FORMAT_ADVICE,
    Symptom.REORDERED_OUTPUT: "If the application does not keep the order of each key by design, leave out --ordered.",
}


def with_advice(problem: SetupProblem, seen: Observations, logs: Logs, traces: Traces | None, criteria: Criteria) -> SetupProblem:
    """Returns the problem together with its remedy, if one is known."""
    access = criteria.broker_access
    from_log = _advice_from_log(problem.complaints, seen, access)
    other_input = _wrong_input_topic(seen, criteria.input_topic)
    match problem.symptom:
        case Symptom.EXITED:
            advice = from_log
        case Symptom.NO_REQUEST:
            advice = other_input or from_log or _no_request_advice(problem, seen, access)
        case Symptom.NO_RECORDS:
            advice = other_input or why_no_records(seen, moved_times(seen)) or ""
        case Symptom.NO_OUTPUT if traces is not None:
            advice = no_output_advice(seen, logs, traces, from_log=from_log)
        case Symptom.MISSING_OUTPUT if traces is not None:
            advice = _missing_output_advice(seen, logs, traces)
        case _:
            advice = _ADVICE_BY_SYMPTOM.get(problem.symptom, "")
    if seen.rejections:
        # Without any request, the other advice would be about the address, which the application evidently has.
        advice = f"A broker closed a connection of the application: {seen.rejections[-1].reason}. {advice if seen.requests else ''}".strip()
    return attrs.evolve(problem, advice=advice)


def _no_request_advice(problem: SetupProblem, seen: Observations, access: BrokerAccess) -> str:
    if seen.requests:
        return "It has connected to the brokers. If it only starts slowly, raise --start-timeout."
    if problem.last_error:
        return f"It never connected to a broker. {access.hint()}".strip()
    if seen.processes and all(process.end is End.EXITED for process in seen.processes):
        return _DETACHED_ADVICE
    sentences = ["It never connected to a broker.", access.hint(), _BOOTSTRAP_ADVICE, "If it only starts slowly, raise --start-timeout."]
    return " ".join(filter(None, sentences))


def no_output_advice(seen: Observations, logs: Logs, traces: Traces, *, from_log: str = "") -> str:
    """Returns the likely reason why no id is in any output."""
    outputs = traces.pipeline.outputs
    if advice := _wrong_input_topic(seen, traces.pipeline.input.topic):
        return advice
    if others := _topics_of(in_other_topics(seen, logs, traces, traces.fed)):
        return f"The ids are in: {', '.join(others)}. Name the right one with --output-topic."
    written = sorted({send.partition.topic for send in seen.sends})
    if outputs.topics and set(outputs.topics).isdisjoint(written):
        fact = f"The application wrote nothing to topic {' or '.join(outputs.topics)}."
        if written:
            return f"{fact} It wrote to: {', '.join(written)}. If one of them is its output, name that with --output-topic."
        return f"{fact} {from_log}".strip()
    place = f"No committed record of topic {' or '.join(outputs.topics)}" if outputs.topics else "No line of the output command"
    guess = (
        "The id must be in the output as text, so decode any other form with --output-command. Check an aggregate with --verify, "
        "and raise --catch-up if the output only comes late."
    )
    return f"{place} contains the id of an input record. {from_log or guess}"


def _missing_output_advice(seen: Observations, logs: Logs, traces: Traces) -> str:
    expectation = traces.pipeline.expectation
    missing = {record_id for record_id in traces.fed if not expectation.is_met_by(traces.appearances.get(record_id, ()))}
    if not missing:
        return "They arrived later, so raise --catch-up."
    if missing <= traces.appearances.keys():
        return f"They have fewer records than declared, which is that {expectation}. Check --output-match and --output-count."
    if others := _topics_of(in_other_topics(seen, logs, traces, missing)):
        return f"They are in: {', '.join(others)}. If that is by design, add --output-topic {others[0]}."
    return "If the application drops some inputs by design, feed only inputs that it keeps. If their output comes late, raise --catch-up."


def _wrong_input_topic(seen: Observations, input_topic: str | None) -> str:
    """Returns advice if the application does not read the input. A consumer of a topic that does not exist only asks for its metadata."""
    fed_topics = {send.partition.topic for send in seen.inputs} | ({input_topic} if input_topic else set())
    read_topics = {position.partition.topic for position in seen.positions} | {delivery.partition.topic for delivery in seen.deliveries}
    if not fed_topics or not fed_topics.isdisjoint(read_topics):
        return ""
    fact = f"The application never read topic {' or '.join(sorted(fed_topics))}."
    if read_topics:
        return f"{fact} It reads: {', '.join(sorted(read_topics))}. {_INPUT_TOPIC_ADVICE}"
    if seen.named_topics and fed_topics.isdisjoint(seen.named_topics):
        return f"{fact} It requested: {', '.join(sorted(seen.named_topics)[:_MAX_TOPICS])}. {_INPUT_TOPIC_ADVICE}"
    return fact if seen.inputs else ""


def _topics_of(records_by_id: Mapping[str, Sequence[SentRecord]]) -> list[str]:
    topics: set[str] = set()
    for records in records_by_id.values():
        topics.update(record.send.partition.topic for record in records)
    return sorted(topics)


def _advice_from_log(complaints: Sequence[str], seen: Observations, access: BrokerAccess) -> str:
    if not seen.requests and (advice := access.advice_from_log(complaints)):
        return advice
    text = "\n".join(complaints)
    for pattern, advice in _ADVICE_BY_LOG_PATTERN.items():
        # An application that has got no record cannot have rejected one.
        is_possible = advice is not _FORMAT_ADVICE or bool(seen.deliveries)
        if is_possible and re.search(pattern, text, re.IGNORECASE):
            return advice
    return ""
