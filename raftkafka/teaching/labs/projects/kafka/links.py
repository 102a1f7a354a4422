"""Blocks and opens the links of the Kafka project for the search.

A blocked link holds its messages. When it opens, it delivers all of them, one or none, in their order. A message can thus arrive several
leader epochs late, but is never duplicated or overtaken, as the handout promises.
"""

from __future__ import annotations

import random
from collections.abc import Hashable
from itertools import combinations

from raftkafka.simulation.holds import Envelope, Hold
from raftkafka.teaching.labs.projects.interface import CONTROLLER, Host, name_of
from raftkafka.teaching.labs.projects.kafka.checker import KafkaChecker
from raftkafka.teaching.labs.projects.kafka.survey import metadata_view_of, unanswered_proposals
from raftkafka.teaching.labs.projects.run import ProjectRun
from raftkafka.teaching.labs.projects.search.player import Link, links_text

BROKERS = (1, 2, 3)
_ALL = slice(None)
_NONE = slice(0)
_FIRST = slice(1)
_LAST = slice(-1, None)


class Links:
    """The links between the brokers, and between them and the controller."""

    def __init__(self, run: ProjectRun, checker: KafkaChecker) -> None:
        self.blocked: dict[Link, Hold] = {}
        self._run = run
        self._checker = checker
        self._absent: int | None = None
        """A broker that hears nothing, not even from the controller, for a few moves."""

    def block(self, rng: random.Random, links: set[Link]) -> None:
        """Blocks these links and opens all others."""
        if links == self.blocked.keys():
            return
        self._run.note_network("search-blocks", links=links_text(links))
        holds = self._run.world.network.holds
        for link in [link for link in self.blocked if link not in links]:
            hold = self.blocked.pop(link)
            (survivors,) = rng.choices([_ALL, _NONE, _FIRST, _LAST], weights=(4, 3, 1, 2))
            for stream, queue in hold.queues.items():
                hold.queues[stream] = queue[survivors]
            holds.release(hold)
        for link in sorted(links - self.blocked.keys(), key=str):
            self.blocked[link] = _hold_of(link)
            holds.add(self.blocked[link])

    def choose_broker_links(self, rng: random.Random) -> set[Link]:
        """Returns the links between brokers that are to be blocked. A pair of brokers often keeps its state."""
        blocked: set[Link] = set()
        if rng.random() < 0.15:
            return blocked
        for one, other in combinations(self._run.nodes, 2):
            both: set[Link] = {(one, other), (other, one)}
            if rng.random() < 0.4:
                blocked |= both & self.blocked.keys()
            else:
                choices: list[set[Link]] = [set(), both, {(one, other)}, {(other, one)}]
                blocked |= rng.choices(choices, weights=(10, 4, 3, 3))[0]
        return blocked

    def choose_controller_links(self, rng: random.Random) -> set[Link]:
        """Returns the links to and from the controller that are to be blocked. They mostly stay so while a proposal is undecided."""
        blocked: set[Link] = set()
        for broker in self._run.nodes:
            is_leader = self._checker.standing_of(self._run.nodes[broker]).is_leader
            has_proposed = bool(unanswered_proposals(self._checker, broker))
            links: list[Link] = [(CONTROLLER, broker), (broker, CONTROLLER)]
            for link in links:
                if link in self.blocked:
                    chance = 0.85 if has_proposed else 0.5
                elif is_leader:
                    chance = 0.2
                else:
                    chance = 0.1 if link == (CONTROLLER, broker) else 0  # A follower sends nothing to the controller.
                if rng.random() < chance:
                    blocked.add(link)
        return blocked

    def choose_absence(self, rng: random.Random) -> set[Link]:
        """Returns the links to a broker that is absent. When it returns, it may have missed whole leader epochs."""
        if self._absent is None:
            self._absent = rng.choice(list(self._run.nodes)) if rng.random() < 0.15 else None
        elif rng.random() < (0.8 if self._has_missed_leader_return(self._absent) else 0.2):
            self.lose_messages_to(rng, self._absent)
            self._absent = None
        if self._absent is None:
            return set()
        return {link for link in links_of(self._absent) if link[1] == self._absent}

    def lose_messages_to(self, rng: random.Random, host: Host) -> None:
        """Discards what most of the blocked links to a host hold."""
        for (_, target), hold in self.blocked.items():
            if target == host and rng.random() < 0.8:
                hold.queues.clear()

    def _has_missed_leader_return(self, broker: int) -> bool:
        """Returns whether the leader that a broker knows has lost its leadership and regained it, without that broker noticing."""
        view = metadata_view_of(self._checker, self._run.nodes[broker])
        return view.is_same_leader and view.missed_epochs > 1


def links_of(broker: int) -> set[Link]:
    """Returns the links between a broker and the others, and the one from the controller."""
    others = [other for other in BROKERS if other != broker]
    return {(CONTROLLER, broker), *((broker, other) for other in others), *((other, broker) for other in others)}


def _hold_of(link: Link) -> Hold:
    source, target = map(name_of, link)

    def takes(envelope: Envelope, stream: Hashable) -> bool:
        return envelope.source == source and envelope.target == target

    return Hold(takes)
