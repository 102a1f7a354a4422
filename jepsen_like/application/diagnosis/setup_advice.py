"""Guesses which option solves a problem that appeared before any fault."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence

import attrs

from jepsen_like.application.activity import moved_times
from jepsen_like.application.checks.evidence import why_no_records
from jepsen_like.application.checks.losses import in_other_topics
from jepsen_like.application.logs import Logs
from jepsen_like.application.measuring.setup_problems import SetupProblem, Symptom
from jepsen_like.application.observations import End, Observations
from jepsen_like.application.outputs.topics import SentRecord
from jepsen_like.application.pipeline import Traces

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


def with_advice(problem: SetupProblem, seen: Observations, logs: Logs, traces: Traces | None) -> SetupProblem:
    """Returns the problem together with the most likely remedy."""
    match problem.symptom:
        case Symptom.EXITED:
            advice = _advice_from_log(problem.log) or ("" if seen.requests else f"It never connected to a broker. {_BOOTSTRAP_ADVICE}")
        case Symptom.NO_REQUEST if seen.processes and all(process.end is End.EXITED for process in seen.processes):
            advice = _advice_from_log(problem.log) or _DETACHED_ADVICE
        case Symptom.NO_REQUEST:
            advice = _advice_from_log(problem.log) or f"{_BOOTSTRAP_ADVICE} If it only starts slowly, raise --start-timeout."
        case Symptom.NO_RECORDS:
            advice = _wrong_input_topic(seen) or why_no_records(seen, moved_times(seen)) or ""
        case Symptom.NO_OUTPUT if traces is not None:
            advice = no_output_advice(seen, logs, traces, log=problem.log)
        case Symptom.MISSING_OUTPUT if traces is not None:
            advice = _missing_output_advice(seen, logs, traces)
        case _:
            advice = _ADVICE_BY_SYMPTOM.get(problem.symptom, "")
    return attrs.evolve(problem, advice=advice)


def no_output_advice(seen: Observations, logs: Logs, traces: Traces, *, log: str = "") -> str:
    """Returns the likely reason why no id is in any output."""
    outputs = traces.pipeline.outputs
    if advice := _wrong_input_topic(seen):
        return advice
    if others := _topics_of(in_other_topics(seen, logs, traces, traces.fed)):
        return f"The ids are in: {', '.join(others)}. Name the right one with --output-topic."
    written = sorted({send.partition.topic for send in seen.sends})
    if outputs.topics and set(outputs.topics).isdisjoint(written):
        fact = f"The application wrote nothing to topic {' or '.join(outputs.topics)}."
        guess = f"It wrote to: {', '.join(written)}." if written else "Check that it accepts the input's format."
        return f"{fact} {_advice_from_log(log) or guess}"
    place = f"No committed record of topic {' or '.join(outputs.topics)}" if outputs.topics else "No line of the output command"
    guess = (
        "The id must be in the output as text, so decode any other form with --output-command. Check an aggregate with --verify, "
        "and raise --catch-up if the output only comes late."
    )
    return f"{place} contains the id of an input record. {_advice_from_log(log) or guess}"


def _missing_output_advice(seen: Observations, logs: Logs, traces: Traces) -> str:
    expectation = traces.pipeline.expectation
    missing = {record_id for record_id in traces.fed if not expectation.is_met_by(traces.appearances.get(record_id, ()))}
    if missing <= traces.appearances.keys():
        return f"They have fewer records than declared, which is that {expectation}. Check --output-match and --output-count."
    if others := _topics_of(in_other_topics(seen, logs, traces, missing)):
        return f"They are in: {', '.join(others)}. If that is by design, add --output-topic {others[0]}."
    return "If the application drops some inputs by design, feed only inputs that it keeps. If their output comes late, raise --catch-up."


def _wrong_input_topic(seen: Observations) -> str | None:
    fed_topics = {send.partition.topic for send in seen.inputs}
    asked_topics = {position.partition.topic for position in seen.positions} | {delivery.partition.topic for delivery in seen.deliveries}
    if not fed_topics or not fed_topics.isdisjoint(asked_topics):
        return None
    others = f" It reads: {', '.join(sorted(asked_topics))}." if asked_topics else ""
    return f"The application never read topic {' or '.join(sorted(fed_topics))}. Check --input-topic.{others}"


def _topics_of(records_by_id: Mapping[str, Sequence[SentRecord]]) -> list[str]:
    topics: set[str] = set()
    for records in records_by_id.values():
        topics.update(record.send.partition.topic for record in records)
    return sorted(topics)


def _advice_from_log(log: str) -> str:
    for pattern, advice in _ADVICE_BY_LOG_PATTERN.items():
        if re.search(pattern, log, re.IGNORECASE):
            return advice
    return ""
