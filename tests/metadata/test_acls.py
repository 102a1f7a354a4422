"""The indexed ACL set behaves like an ordered dictionary, and its operations do not slow down as it grows."""

from __future__ import annotations

import random
import tracemalloc
from collections.abc import Callable
from itertools import product

import pytest

from raftkafka.base.persistent_map import PersistentMap
from raftkafka.controller.admin.acl_control import decide_delete_acls, matches, matching_acls
from raftkafka.metadata.acls import AclResource, AclSet, AclsImage, Operation, Pattern, Permission
from raftkafka.metadata.image import MetadataImage
from raftkafka.metadata.records import Acl, AclRecord
from raftkafka.protocol.messages.delete_acls import DeleteAclsFilter, DeleteAclsRequest
from raftkafka.security.authorizer import Authorizer
from tests.executed_lines import executed_lines

NAMES, USERS = ("*", "a", "ab", "abc", "b"), ("User:*", "User:alice", "User:bob")


def write_acl(topic: str, principal: str) -> Acl:
    return Acl(AclResource.TOPIC, topic, Pattern.LITERAL, principal, "*", Operation.WRITE, Permission.ALLOW)


def acl_filter(name: str | None, principal: str | None, pattern: int = Pattern.ANY) -> DeleteAclsFilter:
    return DeleteAclsFilter(
        resource_type_filter=AclResource.ANY,
        resource_name_filter=name,
        pattern_type_filter=pattern,
        principal_filter=principal,
        host_filter=None,
        operation=Operation.ANY,
        permission_type=Permission.ANY,
    )


def test_persistent_map_agrees_with_a_dictionary_and_leaves_old_versions_unchanged() -> None:
    rng = random.Random(1)
    colliding = [number * (2**61 - 1) for number in range(40)]  # CPython hashes all of these to 0
    keys = [*colliding, *range(1, 3_000)]
    current, model, versions = PersistentMap[int, int](), dict[int, int](), []
    for step, key in enumerate([*colliding, *rng.choices(keys, k=6_000)]):
        if key in model and rng.random() < 0.5:
            current = current.updated(key, None)
            del model[key]
        else:
            current, model[key] = current.updated(key, step), step
        if step % 1_000 == 0:
            versions.append((current, dict(model)))
    for version, expected in versions:
        assert [version.get(key) for key in keys] == [expected.get(key) for key in keys]
        assert (len(version), sorted(version.values())) == (len(expected), sorted(expected.values()))


def test_filters_find_what_a_full_scan_finds_in_creation_order() -> None:
    rng = random.Random(1)
    kinds, patterns = (AclResource.TOPIC, AclResource.GROUP), (Pattern.LITERAL, Pattern.PREFIXED)
    acls = [Acl(*fields) for fields in product(kinds, NAMES, patterns, USERS, "*", (3, 4), (Permission.ALLOW, Permission.DENY))]
    rules, model = AclSet(), dict[Acl, None]()
    for share_added in (0.9, 0.5, 0.05):
        for acl in rng.choices(acls, k=600):
            if rng.random() < share_added:
                rules, model[acl] = rules.added(acl), None
            else:
                rules = rules.removed(acl)
                model.pop(acl, None)
        assert (list(rules), len(rules)) == (list(model), len(model))
        image = MetadataImage(cluster_id="c", acls=AclsImage(rules=rules))
        for name, user, pattern in product((None, "abcd", *NAMES), (None, *USERS), (Pattern.ANY, Pattern.MATCH, *patterns)):
            wanted = acl_filter(name, user, pattern)
            assert matching_acls(image, wanted) == [acl for acl in model if matches(wanted, acl)]


def operations(count: int) -> list[Callable[[], object]]:
    """Returns create, authorize and delete operations on a set in which one user has `count` topics and one topic has `count` users."""
    acls = [acl for number in range(count) for acl in (write_acl(f"t{number}", "User:alice"), write_acl("shared", f"User:u{number}"))]
    before = MetadataImage(cluster_id="c", acls=AclsImage(rules=acls))
    records = [AclRecord(acl=write_acl("shared", "User:alice"))]
    after, _ = before.apply(records, 1, 1)

    def authorizer() -> Authorizer:
        return Authorizer(acls=lambda: after.acls, super_users=(), allow_if_no_acl=False)

    return [
        lambda: before.apply(records, 1, 1),
        lambda: authorizer().allows("User:alice", "/127.0.0.1", Operation.WRITE, AclResource.TOPIC, "shared"),
        lambda: authorizer().allows_any("User:alice", "/127.0.0.1", Operation.WRITE, AclResource.TOPIC),
        lambda: decide_delete_acls(after, DeleteAclsRequest(filters=[acl_filter("t1", None), acl_filter(None, "User:u1")])),
    ]


@pytest.mark.slow
def test_cost_of_acl_operations_does_not_grow_with_the_number_of_acls() -> None:
    for few, many in zip(operations(50), operations(3_000), strict=True):
        few()  # message classes are built on first use
        assert executed_lines(many) < executed_lines(few) + 500
        tracemalloc.start()  # copying a dictionary is one line, but it allocates
        many()
        _, peak_bytes = tracemalloc.get_traced_memory()
        tracemalloc.stop()
        assert peak_bytes < 50_000
