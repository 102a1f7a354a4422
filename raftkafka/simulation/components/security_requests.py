"""The controller search's changes to ACLs, quotas and SCRAM users, and a slow and obvious authorizer to compare the real one with.

Sources: KIP-11 and KIP-290 (ACLs and prefixes), KIP-546 (quotas), KIP-554 (SCRAM).
"""

from __future__ import annotations

from collections.abc import Callable, Iterable

from raftkafka.controller.requests import ControllerRequest
from raftkafka.metadata.acls import WILDCARD, AclResource, AclsImage, Operation, Pattern, Permission
from raftkafka.metadata.client_quotas import CLIENT_ID, CONSUMER_BYTE_RATE, PRODUCER_BYTE_RATE, USER
from raftkafka.metadata.image import MetadataImage
from raftkafka.metadata.records import Acl
from raftkafka.protocol.messages.alter_client_quotas import AlterClientQuotasRequest, EntityData, EntryData, OpData
from raftkafka.protocol.messages.alter_user_scram_credentials import (
    AlterUserScramCredentialsRequest,
    ScramCredentialDeletion,
    ScramCredentialUpsertion,
)
from raftkafka.protocol.messages.create_acls import AclCreation, CreateAclsRequest
from raftkafka.protocol.messages.delete_acls import DeleteAclsFilter, DeleteAclsRequest
from raftkafka.security.authorizer import Authorizer
from raftkafka.simulation.components.walk import Walk, require_equal

NAMES = ("a", "ab", "abc", "b")
USERS = ("ann", "bob")
HOSTS = ("10.0.0.1", "10.0.0.2")
OPERATIONS = (Operation.READ, Operation.WRITE, Operation.DESCRIBE)
SCRAM_SHA_256 = 1

Check = Callable[[MetadataImage], None]
"""Checks the image after a request."""


class SecurityRequests:
    """Draws random requests. One authorizer serves the whole seed, so that its cache is searched too."""

    def __init__(self, walk: Walk) -> None:
        self._rng = walk.rng
        self._acls = AclsImage()
        self._allows_if_no_acl = walk.chance(0.3)
        self._authorizer = Authorizer(acls=lambda: self._acls, super_users=(), allow_if_no_acl=self._allows_if_no_acl)

    def draw(self, image: MetadataImage) -> tuple[ControllerRequest, Check]:
        """Returns a request, and the check of its effect."""
        return self._rng.choice((self._create_acls, self._create_acls, self._delete_acls, self._alter_quota, self._alter_user))(image)

    def _create_acls(self, image: MetadataImage) -> tuple[ControllerRequest, Check]:
        acls = [self._draw_acl() for _ in range(self._rng.randint(1, 4))]
        creations = [
            AclCreation(
                resource_type=acl.resource_type,
                resource_name=acl.resource_name,
                resource_pattern_type=acl.pattern,
                principal=acl.principal,
                host=acl.host,
                operation=acl.operation,
                permission_type=acl.permission,
            )
            for acl in acls
        ]
        return CreateAclsRequest(creations=creations), lambda after: self._check_acls(after, {*image.acls.rules, *acls})

    def _delete_acls(self, image: MetadataImage) -> tuple[ControllerRequest, Check]:
        rng = self._rng
        name, principal = rng.choice(NAMES), rng.choice((None, f"User:{rng.choice(USERS)}"))
        pattern = rng.choice((Pattern.ANY, Pattern.MATCH, Pattern.LITERAL, Pattern.PREFIXED))

        def matches(acl: Acl) -> bool:
            is_named = (
                _applies_to(acl, name) if pattern is Pattern.MATCH else acl.resource_name == name and pattern in (Pattern.ANY, acl.pattern)
            )
            return is_named and principal in (None, acl.principal)

        wanted = DeleteAclsFilter(
            resource_type_filter=AclResource.TOPIC,
            resource_name_filter=name,
            pattern_type_filter=pattern,
            principal_filter=principal,
            host_filter=None,
            operation=Operation.ANY,
            permission_type=Permission.ANY,
        )
        return DeleteAclsRequest(filters=[wanted]), lambda after: self._check_acls(
            after, {acl for acl in image.acls.rules if not matches(acl)}
        )

    def _alter_quota(self, image: MetadataImage) -> tuple[ControllerRequest, Check]:
        rng = self._rng
        kind, name = rng.choice((USER, CLIENT_ID)), rng.choice((None, *USERS))
        key = rng.choice((PRODUCER_BYTE_RATE, CONSUMER_BYTE_RATE))
        value = rng.choice((None, 1_000.0, 2_000.0))
        entry = EntryData(
            entity=[EntityData(entity_type=kind, entity_name=name)], ops=[OpData(key=key, value=value or 0.0, remove=not value)]
        )
        expected = {each: quota for each, quota in {**_quotas_of(image), (((kind, name),), key): value}.items() if quota is not None}
        return AlterClientQuotasRequest(entries=[entry]), lambda after: require_equal(_quotas_of(after), expected, "quotas", "the quota")

    def _alter_user(self, image: MetadataImage) -> tuple[ControllerRequest, Check]:
        name, users = self._rng.choice(USERS), {user.name for user in image.scram.users}
        if self._rng.random() < 0.5:
            request = AlterUserScramCredentialsRequest(deletions=[ScramCredentialDeletion(name=name, mechanism=SCRAM_SHA_256)])
            users.discard(name)
        else:
            user = ScramCredentialUpsertion(name=name, mechanism=SCRAM_SHA_256, iterations=4_096, salt=b"salt", salted_password=bytes(32))
            request = AlterUserScramCredentialsRequest(upsertions=[user])
            users.add(name)
        return request, lambda after: require_equal({each.name for each in after.scram.users}, users, "scram", "the set of users")

    def _draw_acl(self) -> Acl:
        rng = self._rng
        name, pattern = rng.choice((*NAMES, WILDCARD)), rng.choice((Pattern.LITERAL, Pattern.PREFIXED))
        return Acl(
            AclResource.TOPIC,
            name,
            Pattern.LITERAL if name == WILDCARD else pattern,
            f"User:{rng.choice((*USERS, WILDCARD))}",
            rng.choice((*HOSTS, WILDCARD, WILDCARD)),
            rng.choice((*OPERATIONS, Operation.ALL)),
            rng.choice((Permission.ALLOW, Permission.ALLOW, Permission.DENY)),
        )

    def _check_acls(self, image: MetadataImage, expected: set[Acl]) -> None:
        require_equal(sorted(image.acls.rules), sorted(expected), "acls", "the list of ACLs")
        self._acls = image.acls
        for name in NAMES:
            for operation in OPERATIONS:
                principal, host = f"User:{USERS[0]}", HOSTS[0]
                actual = self._authorizer.allows(principal, host, operation, AclResource.TOPIC, name)
                allowed = self._allows((acl for acl in expected if _applies_to(acl, name)), principal, host, operation)
                require_equal(actual, allowed, "authorizer", f"the permission of {principal} at {host} to {operation.name} topic {name}")

    def _allows(self, acls: Iterable[Acl], principal: str, host: str, operation: Operation) -> bool:
        of_resource = list(acls)
        own = [acl for acl in of_resource if acl.principal in (principal, f"User:{WILDCARD}") and acl.host in (host, WILDCARD)]
        if any(acl.permission == Permission.DENY and acl.operation in (operation, Operation.ALL) for acl in own):
            return False
        implying = OPERATIONS if operation is Operation.DESCRIBE else (operation,)
        is_allowed = any(acl.permission == Permission.ALLOW and acl.operation in (*implying, Operation.ALL) for acl in own)
        return is_allowed or (not of_resource and self._allows_if_no_acl)


def _applies_to(acl: Acl, name: str) -> bool:
    return name.startswith(acl.resource_name) if acl.pattern == Pattern.PREFIXED else acl.resource_name in (name, WILDCARD)


def _quotas_of(image: MetadataImage) -> dict[tuple[object, str], float | None]:
    return {(entity, key): value for entity, quotas in image.quotas.by_entity.items() for key, value in quotas.items()}
