"""The roles of a node, as a report words them and as the `roles` line of a plan lists them.

    roles n2 group-coordinator:billing leader:orders:0 controller

A role is written like the target of a fault, except that the name of a group or a transactional id is percent-encoded.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import NamedTuple
from urllib.parse import quote, unquote

import attrs

from raftkafka.faults.kinds import InvalidFault

ROLES_KEYWORD = "roles"
LEADER = "leader"
_TITLES = {"group-coordinator": "coordinator of group", "transaction-coordinator": "coordinator of transactional id", LEADER: "leader of"}
_MAX_NAMES_SHOWN = 6
_NODE = re.compile(r"n[0-9]{1,9}")
_ROLE = re.compile(r"controller|leader:[A-Za-z0-9._-]+:[0-9]{1,9}|(group|transaction)-coordinator:.+")


class Role(NamedTuple):
    """`name` is `TOPIC:PARTITION`, a group or a transactional id."""

    kind: str
    name: str = ""

    def __str__(self) -> str:
        return f"{self.kind}:{quote(self.name, safe=':')}" if self.name else self.kind


CONTROLLER = Role("controller")


@attrs.frozen
class NodeRoles:
    """All roles of one node."""

    node_id: int
    roles: tuple[Role, ...]

    @property
    def notices(self) -> tuple[str, ...]:
        return ()

    @property
    def text(self) -> str:
        """For example, `coordinator of group 'billing', leader of orders-0 and orders-3, active controller`."""
        parts = []
        for kind, title in _TITLES.items():
            names = [role.name.replace(":", "-") if kind == LEADER else repr(role.name) for role in self.roles if role.kind == kind]
            if names:
                parts.append(f"{title} {_listed(names)}")
        if CONTROLLER in self.roles:
            parts.append("active controller")
        return ", ".join(parts) or "neither leader nor coordinator"

    def __str__(self) -> str:
        return " ".join([ROLES_KEYWORD, f"n{self.node_id}", *map(str, self.roles)])


def parse_roles_line(text: str) -> NodeRoles:
    """Parses a line that begins with the keyword. Raises `InvalidFault`."""
    node, *words = text.split()[1:] or [""]
    if not _NODE.fullmatch(node) or not all(map(_ROLE.fullmatch, words)):
        example = f"{ROLES_KEYWORD} n2 leader:orders:0 group-coordinator:billing transaction-coordinator:billing-1 controller"
        raise InvalidFault(f"{text[:200]!r} is not a node with its roles. An example is {example!r}.")
    roles = []
    for word in words:
        kind, _, name = word.partition(":")
        roles.append(Role(kind, unquote(name)))
    return NodeRoles(int(node.removeprefix("n")), tuple(roles))


def _listed(names: Sequence[str]) -> str:
    if len(names) > _MAX_NAMES_SHOWN:
        names = [*names[:_MAX_NAMES_SHOWN], f"{len(names) - _MAX_NAMES_SHOWN} more"]
    return names[0] if len(names) == 1 else f"{', '.join(names[:-1])} and {names[-1]}"
