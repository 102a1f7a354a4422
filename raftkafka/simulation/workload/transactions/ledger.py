"""A record of what each transaction wrote and of its outcome. The results of `read_committed` consumers are checked against it.

Invariants
- Every value is a number that is unique within the run.
- A transaction is committed, definitely not committed, or unknown because its commit got no definite response. If it is unknown, either all
  or none of its records must be visible.
"""

from __future__ import annotations

import enum
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence

import attrs

from raftkafka.base.texts import phrase
from raftkafka.simulation.workload.metadata_cache import TopicAndPartition, partition_name


class Outcome(enum.Enum):
    """The outcome of a transaction, as far as its producer knows."""

    OPEN = "open"
    COMMITTED = "committed"
    ABORTED = "aborted"
    UNKNOWN = "unknown"


@attrs.define(eq=False, kw_only=True)
class LedgerTransaction:
    """The values that one transaction wrote, and its outcome."""

    who: str
    number: int
    values: dict[TopicAndPartition, list[int]] = attrs.field(factory=dict)
    outcome: Outcome = Outcome.OPEN

    def __str__(self) -> str:
        values = " ".join(
            f"{partition_name(topic_partition)}={each[0]}..{each[-1]}" for topic_partition, each in self.values.items() if each
        )
        return phrase("events.transaction", number=self.number, who=self.who, values=values or "empty")


class Ledger:
    """All transactions of a run."""

    def __init__(self) -> None:
        self.transactions: list[LedgerTransaction] = []

    def begin(self, who: str) -> LedgerTransaction:
        """Adds a new open transaction, and returns it."""
        written = LedgerTransaction(who=who, number=len(self.transactions))
        self.transactions.append(written)
        return written

    @property
    def committed_count(self) -> int:
        return sum(written.outcome is Outcome.COMMITTED for written in self.transactions)

    def check(self, found: Mapping[TopicAndPartition, Sequence[int]]) -> Iterator[str]:
        """Yields a message for each duplicate or atomicity violation in `found`, which holds all committed values of every partition."""
        counts = {topic_partition: Counter(values) for topic_partition, values in found.items()}
        for topic_partition, count in counts.items():
            for value, times in count.items():
                if times > 1:
                    yield phrase("violations.duplicated-value", where=partition_name(topic_partition), value=value, times=times)
        for written in self.transactions:
            visible = [value for topic_partition, values in written.values.items() for value in values if value in counts[topic_partition]]
            missing = [
                value for topic_partition, values in written.values.items() for value in values if value not in counts[topic_partition]
            ]
            if written.outcome in (Outcome.ABORTED, Outcome.OPEN) and visible:
                yield phrase("violations.aborted-but-visible", written=written, visible=visible)
            elif written.outcome is Outcome.COMMITTED and missing:
                yield phrase("violations.committed-but-missing", written=written, missing=missing)
            elif written.outcome is Outcome.UNKNOWN and visible and missing:
                yield phrase("violations.torn-transaction", written=written, visible=visible, missing=missing)
