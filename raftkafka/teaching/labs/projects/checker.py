"""The base class of the checks that watch a run, and what they can find.

A checker sees only messages, disks and responses, so it does not depend on the design of the student's class. It reports two things:

- A *mistake* is a step of one node that the protocol forbids. It names the cause, and it fails the run even if no harm follows.
  A step that lacks its justification, such as a commit that no response supports, is a mistake too.
- *Damage* is what a user of the cluster would notice, such as a lost write. It ends the run.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, ClassVar, NamedTuple, Protocol

import attrs

from raftkafka.teaching.labs.contracts import SAFETY
from raftkafka.teaching.labs.projects.interface import Entry, Host, Message
from raftkafka.teaching.labs.projects.node import Node
from raftkafka.trace.replica_states import ReplicaState


@attrs.frozen(kw_only=True)
class Finding:
    """A mistake or damage. `key` names its `text` in the catalogue, and `kind` is `SAFETY` or `PROGRESS`."""

    key: str
    kind: str
    text: str
    at_us: int
    node: int | None
    place: str = ""
    """The student's line that was running."""
    exchange: Sequence[str] = ()
    """For a lack of progress: a heading, and a line for each kind of message that the nodes have kept sending."""


class Standing(NamedTuple):
    """A node's place in the protocol. `epoch` is its term or its leader epoch, and `committed` counts the entries that it has committed."""

    epoch: int
    is_leader: bool
    committed: int


class Reporter(Protocol):
    """Receives what a checker finds. `key` names a text (see `text_id`), and `values` fill it."""

    def mistake(self, node: int, key: str, /, *, kind: str = SAFETY, **values: object) -> None: ...

    def damage(self, key: str, /, **values: object) -> None: ...

    def milestone(self, host: Host, key: str, /, **values: object) -> None:
        """Adds an event that every explanation shows, such as a new leader."""


class Checker:
    """Watches the nodes of one run. Each method is called just before the node's step takes effect, and does nothing by default."""

    CLASS_NAME: ClassVar[str]
    SUBJECT: ClassVar[str]
    """The name of the log in the viewer."""
    EMPTY_DISK: ClassVar[Mapping[str, Any]]
    UNTYPED_ON_DISK: ClassVar[frozenset[str]] = frozenset()
    """The attributes of the disk whose values the checker validates itself. All others but the log are integers."""
    REQUIRED_FIELDS: ClassVar[Mapping[str, Mapping[str, type]]]
    """The fields that the checks read from each type of message."""
    KEEPS_ORDER: ClassVar[bool]
    """Whether the network delivers the messages between two hosts in order, and at most once."""

    def __init__(self, nodes: Mapping[int, Node], report: Reporter, *, stage: int) -> None:
        self.nodes = nodes
        self.report = report
        self.stage = stage
        self.requires_sync = False
        self.log_limit: int | None = None
        """How many applied entries a node may keep in its log, or None if the project has no snapshots."""

    def stored_form(self, node: Node, written: dict[str, Any]) -> dict[str, Any]:
        """Returns the next value of `node.stored` for a disk that the student's code has written. Its log includes discarded entries."""
        return written

    def written_form(self, stored: Mapping[str, Any]) -> Mapping[str, Any]:
        """Reverses `stored_form`: returns a disk as the student's code sees it."""
        return stored

    def shown_form(self, stored: Mapping[str, Any]) -> Mapping[str, Any]:
        """Returns a disk as the student's code sees it, without the attributes that only a later stage uses."""
        return stored

    def log_start_of(self, node: Node) -> int:
        """Returns how many entries at the start of `node.log` the node has discarded."""
        return 0

    def started(self, node: Node, *, lost_power: bool) -> None:
        """A process has started, and the student's `__init__` is about to run."""

    def first_message(self) -> Message | None:
        """Returns the message that a process handles right after its start, if any."""
        return None

    def is_outdated(self, node: Node, message: Message) -> bool:
        """Returns whether the handout promises that the node never sees this message."""
        return False

    def received(self, node: Node, message: Message) -> None:
        """The node is about to handle a message or a request."""

    def sender_state(self, node: Node, message: Message) -> object:
        """Returns what a node knows as it sends a message. It has the attribute `epoch`, and `sender_state_of` returns it on arrival."""
        raise NotImplementedError

    def sent(self, node: Node, target: Host, message: Message) -> None: ...

    def responded(self, node: Node, request: Message, fields: Mapping[str, Any]) -> None: ...

    def applied(self, node: Node, index: int, command: str | None) -> None: ...

    def snapshot_taken(self, node: Node) -> object:
        """Returns the state of a node's state machine. Only a project with a `log_limit` needs this."""
        raise NotImplementedError

    def restored(self, node: Node, state: object) -> None:
        """A node replaces the state of its state machine."""

    def disk_changed(self, node: Node, before: Mapping[str, Any]) -> None:
        """`node.stored` has changed from `before`, or has been synced."""

    def standing_of(self, node: Node) -> Standing:
        """Returns what the search observes of a node after each of its steps."""
        raise NotImplementedError

    def state_of(self, node: Node) -> ReplicaState:
        """Returns the state of a node for the viewer."""
        raise NotImplementedError


def text_id(key: str) -> str:
    """Returns the id of a finding's text. A key that does not name its catalogue is in `projects.toml`."""
    return key if "." in key else f"projects.{key}"


def common_length(one: list[Entry], other: list[Entry]) -> int:
    """Returns the length of the longest common prefix of two logs."""
    length = min(len(one), len(other))
    return length if one[:length] == other[:length] else next(index for index in range(length) if one[index] != other[index])


def epoch_starts(log: list[Entry]) -> tuple[tuple[int, int], ...]:
    """Returns the term or epoch, and the first position, of each run of entries."""
    return tuple((entry[0], position) for position, entry in enumerate(log) if not position or log[position - 1][0] != entry[0])
