"""Keeps the balancer from chasing a hotspot that moves on as soon as leaders have moved for it.

A *hotspot* is a period in which one broker is overloaded in every round. If leaders move for a second hotspot soon after the first, the
moves for the first have helped only for the time in between. A further hotspot must then last longer than that before leaders move for
it. A load that alternates never does, and a lasting one does after at most `MAX_WAIT_ROUNDS`.

Time is counted in balancing rounds.
"""

from __future__ import annotations

from collections.abc import Collection

from raftkafka.base.ids import NodeId

MAX_WAIT_ROUNDS = 40
"""The longest wait. Moves that help for longer than this are worth their pauses, and cause no backoff."""
WAIT_FACTOR = 1.5
"""The wait as a multiple of the time between two hotspots. The margin covers the smoothing of the loads, and periods that vary."""


class Backoff:
    """Tracks the hotspots, and says whether leaders may move for one. A hotspot shorter than `burst_rounds` never causes moves."""

    def __init__(self, *, burst_rounds: int) -> None:
        self._burst_rounds = burst_rounds
        self._round = 0
        self._overloaded_since: dict[NodeId, int] = {}
        self._first_move_round: int | None = None
        """The round of the first move for the latest hotspot."""
        self._last_move_round: int | None = None
        self._last_hotspot_round = 0
        """The latest round with a hotspot that was longer than a burst."""
        self._has_waited_out_hotspot = False
        """Whether a hotspot that was longer than a burst has ended without moves since the last move."""
        self._wait_rounds = 0
        """How long a new hotspot must last before leaders move for it. It is 0 while the balancer does not back off."""

    def record_round(self, overloaded: Collection[NodeId]) -> None:
        """Records the overloaded brokers of a new round. The backoff ends when there has been no hotspot for `MAX_WAIT_ROUNDS`."""
        for node_id in self._overloaded_since:
            has_ended_by_itself = node_id not in overloaded and not self._is_known_hotspot(node_id)
            if has_ended_by_itself and self._duration(node_id) >= self._burst_rounds:
                self._has_waited_out_hotspot = True
        self._round += 1
        self._overloaded_since = {node_id: self._overloaded_since.get(node_id, self._round) for node_id in overloaded}
        if any(self._duration(node_id) >= self._burst_rounds for node_id in overloaded):
            self._last_hotspot_round = self._round
        elif self._round - self._last_hotspot_round > MAX_WAIT_ROUNDS:
            self._wait_rounds = 0

    def allows_moves(self, hottest: NodeId) -> bool:
        """Returns whether leaders may move away from the broker with the highest load."""
        return self._is_known_hotspot(hottest) or self._duration(hottest) >= self._wait_rounds

    def record_moves(self, hottest: NodeId) -> None:
        """Records that leaders have moved away from this broker in the current round, and sets the wait for the next hotspot."""
        if not self._is_known_hotspot(hottest):
            if self._first_move_round is not None:
                self._wait_rounds = self._next_wait_rounds(helped_rounds=self._round - self._first_move_round)
            self._first_move_round = self._round
        self._last_move_round = self._round
        self._has_waited_out_hotspot = False

    def _next_wait_rounds(self, *, helped_rounds: int) -> int:
        """Returns the wait after moves for a new hotspot. `helped_rounds` have passed since the first move for the previous one."""
        if helped_rounds > MAX_WAIT_ROUNDS:
            # The wait itself may be why moves have become rare. Otherwise it is no longer needed.
            return self._wait_rounds if self._has_waited_out_hotspot else 0
        longer = max(round(WAIT_FACTOR * helped_rounds), self._wait_rounds)
        return min(longer, MAX_WAIT_ROUNDS)

    def _is_known_hotspot(self, node_id: NodeId) -> bool:
        """Returns whether the broker was overloaded before the last move or right after it, so that further moves only complete it."""
        since = self._overloaded_since.get(node_id)
        return since is not None and self._last_move_round is not None and since <= self._last_move_round + 1

    def _duration(self, node_id: NodeId) -> int:
        """Returns the number of consecutive rounds, up to the current one, in which the broker was overloaded."""
        since = self._overloaded_since.get(node_id)
        return 0 if since is None else self._round - since + 1
