"""Authorizes requests against the ACLs in the metadata image, in the same order as Apache Kafka.

1. A super user is always allowed.
2. If a DENY ACL matches, the request is denied.
3. If an ALLOW ACL matches, the request is allowed.
4. If the resource has no ACLs for any principal, `allow.everyone.if.no.acl.found` decides.
5. Otherwise the request is denied.

An ACL matches a resource by its exact name, by `*` or by a prefix. Allowing READ, WRITE, DELETE or ALTER also allows DESCRIBE. Denying one
of
them denies nothing else.

Invariant: a decision always reflects the current ACLs, even if an earlier decision was cached.
Sources: KIP-11, KIP-290, KIP-679; Apache Kafka's StandardAuthorizer.
"""

from __future__ import annotations

import ipaddress
from collections.abc import Callable, Collection, Iterator, Mapping
from functools import lru_cache

import attrs

from raftkafka.metadata.acls import CLUSTER_NAME, WILDCARD, AclResource, AclsImage, Operation, Pattern, Permission
from raftkafka.metadata.records import Acl

WILDCARD_PRINCIPAL = "User:*"
_IMPLIED_BY: Mapping[int, frozenset[int]] = {
    Operation.DESCRIBE: frozenset((Operation.READ, Operation.WRITE, Operation.DELETE, Operation.ALTER)),
    Operation.DESCRIBE_CONFIGS: frozenset((Operation.ALTER_CONFIGS,)),
}
MAX_CACHED_DECISIONS = 20_000
"""The decision cache is cleared at this size, so that a client cannot exhaust memory by requesting new resource names."""


class Authorizer:
    """Makes the authorization decisions of one node. `acls` returns the current ACLs."""

    def __init__(self, *, acls: Callable[[], AclsImage], super_users: Collection[str], allow_if_no_acl: bool) -> None:
        self._acls = acls
        self._super_users = frozenset(super_users)
        self._allow_if_no_acl = allow_if_no_acl
        self._cached_acls: AclsImage | None = None
        self._decisions: dict[tuple[str, str, int, int, str], bool] = {}

    def allows(self, principal: str, host: str, operation: int, resource_type: int, name: str) -> bool:
        """Returns whether the principal may perform the operation on the resource. `host` is the client's IP address."""
        self._invalidate_if_acls_changed()
        key = (principal, host, operation, resource_type, name)
        decision = self._decisions.get(key)
        if decision is None:
            if len(self._decisions) >= MAX_CACHED_DECISIONS:
                self._decisions.clear()
            decision = self._decisions[key] = self._decide(principal, canonical_host(host), operation, resource_type, name)
        return decision

    def allows_any(self, principal: str, host: str, operation: int, resource_type: int) -> bool:
        """Returns whether the principal may perform the operation on at least one resource of this type (KIP-679).

        This is the case if there is an ALLOW ACL whose resources are not all covered by one DENY ACL.
        """
        self._invalidate_if_acls_changed()
        if principal in self._super_users:
            return True
        host = canonical_host(host)

        def rules(permission: Permission) -> Iterator[Acl]:
            for name in (principal, WILDCARD_PRINCIPAL):
                acls = self._acls().rules.of_principal(name, resource_type=resource_type, permission=permission)
                yield from (acl for acl in acls if _is_for_host(acl, host))

        denied = [acl for acl in rules(Permission.DENY) if acl.operation in (operation, Operation.ALL)]
        if any(_covers_all(acl) for acl in denied):
            return False
        allowed = (acl for acl in rules(Permission.ALLOW) if _is_allowed_by(acl, operation))
        return self._allow_if_no_acl or any(not any(_covers(deny, allow) for deny in denied) for allow in allowed)

    @property
    def rules(self) -> AclsImage:
        """The current ACLs. The object stays the same until an ACL changes."""
        return self._acls()

    def is_super_user(self, principal: str) -> bool:
        return principal in self._super_users

    def _invalidate_if_acls_changed(self) -> None:
        acls = self._acls()
        if acls is not self._cached_acls:
            self._cached_acls = acls
            self._decisions.clear()

    def _decide(self, principal: str, host: str, operation: int, resource_type: int, name: str) -> bool:
        if principal in self._super_users:
            return True
        found = allowed = False
        for by_principal in self._acls().rules.applying_to(resource_type, name):
            found = True
            for acl in (*(by_principal.get(principal) or ()), *(by_principal.get(WILDCARD_PRINCIPAL) or ())):
                if not _is_for_host(acl, host):
                    continue
                if acl.permission == Permission.DENY:
                    if acl.operation in (operation, Operation.ALL):
                        return False
                elif _is_allowed_by(acl, operation):
                    allowed = True
        return allowed or (not found and self._allow_if_no_acl)


AUTHORIZER_KEY = "authorizer.class.name"
STANDARD_AUTHORIZER = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
SUPER_USERS_KEY, ALLOW_KEY = "super.users", "allow.everyone.if.no.acl.found"


def authorizer_of(keys: Mapping[str, str], acls: Callable[[], AclsImage]) -> Authorizer | None:
    """Returns the authorizer that the broker's configs specify, or None if `authorizer.class.name` is not set."""
    if not keys.get(AUTHORIZER_KEY):
        return None
    # The separator is a semicolon, because certificate subjects contain commas.
    super_users = [name.strip() for name in keys.get(SUPER_USERS_KEY, "").split(";") if name.strip()]
    return Authorizer(acls=acls, super_users=super_users, allow_if_no_acl=keys.get(ALLOW_KEY, "").strip().lower() == "true")


def may_act_for_cluster(authorizer: Authorizer | None, principal: str, host: str) -> bool:
    """Returns whether the principal may act as a node (CLUSTER_ACTION). Without an authorizer, every connected principal may."""
    return authorizer is None or Client(authorizer, principal, host).may_on_cluster(Operation.CLUSTER_ACTION)


@attrs.frozen
class Client:
    """A principal at a client address, with methods that check its permissions."""

    authorizer: Authorizer
    principal: str
    host: str

    def may(self, operation: int, resource_type: int, name: str) -> bool:
        return self.authorizer.allows(self.principal, self.host, operation, resource_type, name)

    def may_on_cluster(self, operation: int) -> bool:
        return self.may(operation, AclResource.CLUSTER, CLUSTER_NAME)

    def may_on_any(self, operation: int, resource_type: int) -> bool:
        return self.authorizer.allows_any(self.principal, self.host, operation, resource_type)

    def operations(self, possible: Collection[int], resource_type: int, name: str) -> int:
        """Returns the allowed operations among `possible`, as a bit set."""
        return sum(1 << operation for operation in possible if self.may(operation, resource_type, name))


@lru_cache(maxsize=1_000)
def canonical_host(text: str) -> str:
    """Normalizes an IP address for comparison. Java formats some addresses differently, and an IPv4 address may be mapped into IPv6."""
    try:
        address = ipaddress.ip_address(text.removeprefix("/").strip("[]").partition("%")[0])
    except ValueError:
        return text
    mapped = address.ipv4_mapped if isinstance(address, ipaddress.IPv6Address) else None
    return str(mapped or address)


def _is_for_host(acl: Acl, host: str) -> bool:
    return acl.host == WILDCARD or canonical_host(acl.host) == host


def _is_allowed_by(acl: Acl, operation: int) -> bool:
    return acl.operation in (operation, Operation.ALL) or acl.operation in _IMPLIED_BY.get(operation, ())


def _covers_all(deny: Acl) -> bool:
    return deny.pattern == Pattern.LITERAL and deny.resource_name == WILDCARD


def _covers(deny: Acl, allow: Acl) -> bool:
    """Returns whether the DENY ACL covers every resource of the ALLOW ACL."""
    if allow.pattern == Pattern.LITERAL and allow.resource_name == WILDCARD:
        return _covers_all(deny)
    if deny.pattern == Pattern.PREFIXED:
        return allow.resource_name.startswith(deny.resource_name)
    return allow.pattern == Pattern.LITERAL and allow.resource_name == deny.resource_name
