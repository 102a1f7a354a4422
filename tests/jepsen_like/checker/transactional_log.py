"""An in-memory transactional log with random clients. Its history is correct unless a bug is injected.

history = run(random.Random(7), damage=Damage.TEAR)     # None if the random run had no opportunity for the bug
"""

from __future__ import annotations

import enum
from random import Random

import attrs

from jepsen_like.history import History, OpType
from tests.jepsen_like.checker.build import Script

KEYS = ("x", "y")
OUTPUT = "out"
GROUP = "copiers"


class Damage(enum.Enum):
    """A bug that the log exhibits once."""

    TEAR = "torn-transaction"
    """One of several values of a committed transaction is lost."""
    LOSE = "lost-transaction"
    """All values of a committed transaction are lost."""
    SHOW_ABORTED = "G1a"
    FORGET_OFFSETS = "processed-twice"
    """A transaction's output is kept, but its committed offsets are lost."""
    KEEP_OFFSETS = "not-processed"
    """A transaction is aborted, but its offsets are committed."""


@attrs.define(eq=False)
class _Log:
    """The values of each key, and whether consumers can see each of them."""

    values: dict[str, list[tuple[int, bool]]] = attrs.field(factory=lambda: {key: [] for key in (*KEYS, OUTPUT)})
    consumed: dict[str, int] = attrs.field(factory=lambda: dict.fromkeys(KEYS, 0))

    def append(self, key: str, value: int, *, shown: bool) -> int:
        self.values[key].append((value, shown))
        return len(self.values[key]) - 1

    def read(self, key: str, position: int, limit: int) -> list[list[int]]:
        found = [[offset, value] for offset, (value, shown) in enumerate(self.values[key]) if shown and offset >= position]
        return found[:limit]


def run(rng: Random, *, damage: Damage | None = None, transactions: int = 30) -> History | None:
    """Runs writing and copying transactions in random order, and then reads everything."""
    script = Script()
    log = _Log()
    left = damage
    for value in range(1, transactions + 1):
        copies = rng.random() < 0.4
        committed = rng.random() < 0.75
        kind = rng.choice((OpType.OK, OpType.OK, OpType.INFO)) if committed else rng.choice((OpType.FAIL, OpType.INFO))
        sends = (
            [(OUTPUT, 10 * value)]
            if copies
            else [(key, 10 * value + place) for place, key in enumerate(rng.choices(KEYS, k=rng.randint(1, 3)))]
        )
        reads = {key: log.read(key, log.consumed[key], 2) for key in KEYS} if copies else {}
        reads = {key: records for key, records in reads.items() if records}
        if copies and not reads:
            continue
        offsets = {key: records[-1][0] + 1 for key, records in reads.items()}
        hidden = set()
        if left in (Damage.TEAR, Damage.LOSE) and committed and kind is OpType.OK and not copies and len(sends) > 1:
            hidden = {sends[0]} if left is Damage.TEAR else set(sends)
            left = None
        shows_aborted = left is Damage.SHOW_ABORTED and kind is OpType.FAIL
        placed = [
            [key, log.append(key, each, shown=(committed and (key, each) not in hidden) or shows_aborted), each] for key, each in sends
        ]
        left = None if shows_aborted else left
        keeps, forgets = (
            left is Damage.KEEP_OFFSETS and copies and kind is OpType.FAIL,
            left is Damage.FORGET_OFFSETS and copies and committed,
        )
        if (committed and not forgets) or keeps:
            log.consumed.update(offsets)
        left = None if keeps or forgets else left
        begun = [["send", key, each] for key, each in sends]
        ended: list[object] = [["send", key, [offset, each]] for key, offset, each in placed]
        if copies:
            begun = [["poll"], *begun]
            ended = [["poll", reads], *ended, ["offsets", GROUP, offsets]]
        script.op(value, "txn", begun, ended, kind)
    # A final record in each key lets consumers read past the last value, and a final copy processes the rest.
    for key in (*KEYS, OUTPUT):
        script.send(1000, (log.append(key, 1, shown=True), 1), key=key)
    rest = {key: log.read(key, log.consumed[key], 10_000) for key in KEYS}
    offsets = {key: len(log.values[key]) for key in KEYS}
    last = log.append(OUTPUT, 2, shown=True)
    copy = [["poll", {key: records for key, records in rest.items() if records}], ["send", OUTPUT, [last, 2]], ["offsets", GROUP, offsets]]
    script.op(1001, "txn", [["poll"], ["send", OUTPUT, 2]], copy)
    script.op(1002, "poll", [["poll"]], [["poll", {key: log.read(key, 0, 10_000) for key in log.values}]])
    return script.history() if left is None else None
