"""Groups anomalies by kind and by the fault during which they occurred, because one bug usually causes many of them."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

import attrs

from jepsen_like.checker import Anomaly
from jepsen_like.checker.availability import FaultSpan, fault_spans
from jepsen_like.history import History, Op, OpType

BEFORE = "no fault yet"


@attrs.frozen(kw_only=True)
class Group:
    """The anomalies of one kind during one fault, in the order of the verdict."""

    kind: str
    fault: str
    anomalies: tuple[Anomaly, ...]


def grouped(anomalies: Iterable[Anomaly], history: History) -> list[Group]:
    """Returns the groups in the order of their first anomalies."""
    spans = fault_spans(history)
    operations = {op.index: op for op in history.operations}
    found: dict[tuple[str, str], list[Anomaly]] = {}
    for anomaly in anomalies:
        fault = fault_of([operations[index] for index in anomaly.operations if index in operations], spans)
        found.setdefault((anomaly.kind, fault), []).append(anomaly)
    return [Group(kind=kind, fault=fault, anomalies=tuple(each)) for (kind, fault), each in found.items()]


def fault_of(operations: Sequence[Op], spans: Sequence[FaultSpan]) -> str:
    """Returns the first fault that was active during one of these operations.

    Otherwise it returns the most recent earlier fault as `after ...`, because the damage of a fault often shows later.
    """
    # A send can wait through several faults. It takes effect shortly before it completes, so its start counts only if it never does.
    completed = {op.process for op in operations if op.type is not OpType.INVOKE}
    ordered = sorted((op for op in operations if op.type is not OpType.INVOKE or op.process not in completed), key=lambda op: op.time_ns)
    for op in ordered:
        for span in spans:
            if span.begin_ns <= op.time_ns <= span.end_ns:
                return span.fault
    before = [span for span in spans if ordered and span.end_ns < ordered[-1].time_ns]
    return f"after {before[-1].fault}" if before else BEFORE
