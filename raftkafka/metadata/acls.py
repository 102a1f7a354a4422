"""The ACLs in the metadata image (KIP-11, KIP-290).

This module only stores and indexes ACLs. `security.authorizer` evaluates them for a request.
"""

from __future__ import annotations

import enum
from collections.abc import Iterable, Iterator, Mapping
from functools import reduce
from itertools import chain, product

import attrs

from raftkafka.base.persistent_map import PersistentMap
from raftkafka.metadata.records import Acl, AclRecord


class AclResource(enum.IntEnum):
    """The type of resource that an ACL applies to. All enums in this module use Kafka's numeric codes."""

    UNKNOWN = 0
    ANY = 1
    TOPIC = 2
    GROUP = 3
    CLUSTER = 4
    TRANSACTIONAL_ID = 5
    DELEGATION_TOKEN = 6
    USER = 7


class Pattern(enum.IntEnum):
    """Whether an ACL's resource name is a literal name or a prefix. ANY and MATCH appear only in filters."""

    UNKNOWN = 0
    ANY = 1
    MATCH = 2
    LITERAL = 3
    PREFIXED = 4


class Operation(enum.IntEnum):
    UNKNOWN = 0
    ANY = 1
    ALL = 2
    READ = 3
    WRITE = 4
    CREATE = 5
    DELETE = 6
    ALTER = 7
    DESCRIBE = 8
    CLUSTER_ACTION = 9
    DESCRIBE_CONFIGS = 10
    ALTER_CONFIGS = 11
    IDEMPOTENT_WRITE = 12
    CREATE_TOKENS = 13
    DESCRIBE_TOKENS = 14
    TWO_PHASE_COMMIT = 15


class Permission(enum.IntEnum):
    UNKNOWN = 0
    ANY = 1
    DENY = 2
    ALLOW = 3


CLUSTER_NAME = "kafka-cluster"
"""The name of the only resource of type CLUSTER."""
WILDCARD = "*"
"""Matches every resource name, principal name or host."""

_CHUNK_SIZE = 128

_Resource = tuple[int, int, str]
"""Resource type, pattern type and name."""
_Grantee = tuple[str, int, int]
"""Principal, resource type and permission type."""


@attrs.frozen(eq=False, repr=False)
class AclSet:  # noqa: PLW1641 (not hashable, like the dictionaries of the image)
    """An immutable set of ACLs that iterates in creation order, with indexes by resource and by principal.

    Adding or removing an ACL updates the indexes and shares the rest with the previous set, so its cost barely depends on the set's size.
    """

    _by_resource: PersistentMap[_Resource, PersistentMap[str, tuple[Acl, ...]]] = attrs.field(factory=PersistentMap)
    """The inner maps are keyed by principal."""
    _by_grantee: PersistentMap[_Grantee, PersistentMap[Acl, tuple[int, Acl]]] = attrs.field(factory=PersistentMap)
    """Each ACL with its sequence number."""
    _chunks: PersistentMap[int, tuple[int, tuple[Acl, ...]]] = attrs.field(factory=PersistentMap)
    """The ACLs in creation order, in numbered chunks, so that a snapshot can iterate without sorting all of them in one step."""
    _prefix_lengths: Mapping[int, int] = attrs.field(factory=dict)
    """How many prefixed ACLs there are for each length of prefix."""
    _next_sequence: int = 0
    _size: int = 0

    def __len__(self) -> int:
        return self._size

    def __iter__(self) -> Iterator[Acl]:
        for _, chunk in sorted(self._chunks.values()):
            yield from chunk

    def __contains__(self, acl: Acl) -> bool:
        return self._sequence(acl) is not None

    def __eq__(self, other: object) -> bool:
        return isinstance(other, AclSet) and len(self) == len(other) and all(acl in other for acl in self)

    def __repr__(self) -> str:
        return f"AclSet({list(self)})"

    def added(self, acl: Acl) -> AclSet:
        """Returns the set with this ACL."""
        return self if acl in self else self._changed(acl, self._next_sequence, is_added=True)

    def removed(self, acl: Acl) -> AclSet:
        """Returns the set without this ACL."""
        sequence = self._sequence(acl)
        return self if sequence is None else self._changed(acl, sequence, is_added=False)

    def applying_to(self, resource_type: int, name: str) -> Iterator[PersistentMap[str, tuple[Acl, ...]]]:
        """Yields the ACLs, by principal, of each pattern that matches the resource: its name, the wildcard and its prefixes."""
        patterns = [(Pattern.LITERAL, literal) for literal in dict.fromkeys((name, WILDCARD))]
        patterns += [(Pattern.PREFIXED, name[:length]) for length in self._prefix_lengths if length <= len(name)]
        for pattern, text in patterns:
            by_principal = self._by_resource.get((resource_type, pattern, text))
            if by_principal is not None:
                yield by_principal

    def of_principal(self, principal: str, *, resource_type: int, permission: int) -> Iterator[Acl]:
        """Yields the ACLs that name exactly this principal, in no defined order."""
        for _, acl in (self._by_grantee.get((principal, resource_type, permission)) or PersistentMap()).values():
            yield acl

    def candidates(self, *, resource_name: str | None, principal: str | None) -> Iterable[Acl]:
        """Returns, in creation order, a superset of the ACLs that apply to this resource name and name this principal. None means any."""
        found: list[Acl] = []
        if resource_name is not None:
            for resource_type in AclResource:
                for by_principal in self.applying_to(resource_type, resource_name):
                    found += chain.from_iterable(by_principal.values()) if principal is None else by_principal.get(principal) or ()
        elif principal is not None:
            for resource_type, permission in product(AclResource, Permission):
                found += self.of_principal(principal, resource_type=resource_type, permission=permission)
        else:
            return self
        return sorted(found, key=lambda acl: self._sequence(acl) or 0)

    def _sequence(self, acl: Acl) -> int | None:
        granted = self._by_grantee.get((acl.principal, acl.resource_type, acl.permission))
        entry = None if granted is None else granted.get(acl)
        return None if entry is None else entry[0]

    def _changed(self, acl: Acl, sequence: int, *, is_added: bool) -> AclSet:
        def changed(acls: tuple[Acl, ...]) -> tuple[Acl, ...]:
            return (*acls, acl) if is_added else tuple(each for each in acls if each != acl)

        resource = (acl.resource_type, acl.pattern, acl.resource_name)
        grantee = (acl.principal, acl.resource_type, acl.permission)
        by_principal = self._by_resource.get(resource) or PersistentMap()
        by_principal = by_principal.updated(acl.principal, changed(by_principal.get(acl.principal) or ()) or None)
        granted = (self._by_grantee.get(grantee) or PersistentMap()).updated(acl, (sequence, acl) if is_added else None)
        number = sequence // _CHUNK_SIZE
        chunk = changed((self._chunks.get(number) or (number, ()))[1])
        step, lengths = 1 if is_added else -1, self._prefix_lengths
        if acl.pattern == Pattern.PREFIXED:
            length = len(acl.resource_name)
            lengths = {**lengths, length: lengths.get(length, 0) + step}
            if not lengths[length]:
                del lengths[length]
        return AclSet(
            by_resource=self._by_resource.updated(resource, by_principal or None),
            by_grantee=self._by_grantee.updated(grantee, granted or None),
            chunks=self._chunks.updated(number, (number, chunk) if chunk else None),
            prefix_lengths=lengths,
            next_sequence=self._next_sequence + is_added,
            size=self._size + step,
        )


def _acl_set(acls: Iterable[Acl]) -> AclSet:
    return acls if isinstance(acls, AclSet) else reduce(AclSet.added, acls, AclSet())


@attrs.frozen(kw_only=True)
class AclsImage:
    """All ACLs, in creation order."""

    rules: AclSet = attrs.field(factory=AclSet, converter=_acl_set)

    def changed_by(self, record: AclRecord) -> AclsImage:
        """Returns the new image, or this image if the record changes nothing."""
        rules = self.rules.added(record.acl) if record.present else self.rules.removed(record.acl)
        return self if rules is self.rules else AclsImage(rules=rules)
