"""Tests for ACL authorization."""

from __future__ import annotations

import pytest

from raftkafka.metadata.acls import AclResource, AclsImage, Operation, Pattern, Permission
from raftkafka.metadata.records import Acl
from raftkafka.security.authorizer import Authorizer, Client, canonical_host

TOPIC = AclResource.TOPIC
READ, WRITE, DESCRIBE, ALL = Operation.READ, Operation.WRITE, Operation.DESCRIBE, Operation.ALL


def rule(
    name: str, operation: int = READ, *, principal: str = "User:alice", denies: bool = False, prefix: bool = False, host: str = "*"
) -> Acl:
    pattern = Pattern.PREFIXED if prefix else Pattern.LITERAL
    return Acl(TOPIC, name, pattern, principal, host, operation, Permission.DENY if denies else Permission.ALLOW)


class Rules:
    """An authorizer whose ACLs a test can change."""

    def __init__(self, *rules: Acl, allow_if_no_acl: bool = False) -> None:
        self.image = AclsImage(rules=dict.fromkeys(rules))
        self.authorizer = Authorizer(acls=lambda: self.image, super_users=["User:root"], allow_if_no_acl=allow_if_no_acl)

    def may(self, operation: int, name: str, principal: str = "alice", host: str = "/10.0.0.1") -> bool:
        return Client(self.authorizer, f"User:{principal}", host).may(operation, TOPIC, name)


def test_only_super_users_are_allowed_without_acls() -> None:
    rules = Rules()
    assert not rules.may(READ, "orders")
    assert rules.may(READ, "orders", principal="root")


@pytest.mark.parametrize("prefix_first", [True, False])
def test_deny_wins_regardless_of_prefix_length(prefix_first: bool) -> None:
    short, long = rule("a", prefix=True, denies=not prefix_first), rule("ab", prefix=True, denies=prefix_first)
    rules = Rules(short, long)
    assert not rules.may(READ, "abc")
    assert rules.may(READ, "acc") == prefix_first


def test_removing_one_acl_keeps_the_others() -> None:
    kept = [rule("orders", READ), rule("*", WRITE)]
    rules = Rules(*kept, rule("ord", ALL, prefix=True))
    assert rules.may(Operation.DELETE, "orders")
    rules.image = AclsImage(rules=dict.fromkeys(kept))
    assert [rules.may(operation, "orders") for operation in (READ, WRITE, Operation.DELETE)] == [True, True, False]


def test_allow_implies_describe_but_deny_does_not() -> None:
    assert Rules(rule("t", READ)).may(DESCRIBE, "t")
    assert Rules(rule("t", Operation.ALTER_CONFIGS)).may(Operation.DESCRIBE_CONFIGS, "t")
    rules = Rules(rule("t", ALL), rule("t", READ, denies=True))
    assert (rules.may(READ, "t"), rules.may(DESCRIBE, "t"), rules.may(WRITE, "t")) == (False, True, True)


def test_first_acl_ends_default_access_to_its_topic_only() -> None:
    rules = Rules(rule("t"), allow_if_no_acl=True)
    assert rules.may(READ, "t")
    assert not rules.may(READ, "t", principal="bob")
    assert rules.may(READ, "other", principal="bob")


def test_host_addresses_are_normalized() -> None:
    rules = Rules(rule("t", host="127.0.0.1"), rule("u", host="0:0:0:0:0:0:0:1"))
    assert rules.may(READ, "t", host="/127.0.0.1")
    assert rules.may(READ, "t", host="/::ffff:127.0.0.1")
    assert not rules.may(READ, "t", host="/127.0.0.2")
    assert rules.may(READ, "u", host="/::1")
    assert canonical_host("fe80::1%eth0") == "fe80::1"


def test_write_permission_on_any_topic_allows_idempotent_writes() -> None:
    def any_topic(*rules: Acl) -> bool:
        return Client(Rules(*rules).authorizer, "User:alice", "/::1").may_on_any(WRITE, TOPIC)

    assert not any_topic()
    assert not any_topic(rule("t", READ))
    assert any_topic(rule("t", WRITE))
    assert not any_topic(rule("t", WRITE), rule("*", WRITE, denies=True))
    assert not any_topic(rule("t", WRITE), rule("t", ALL, denies=True))
    assert not any_topic(rule("tea", WRITE, prefix=True), rule("t", WRITE, prefix=True, denies=True))
    assert any_topic(rule("t", WRITE, prefix=True), rule("tea", WRITE, prefix=True, denies=True))
    assert any_topic(rule("*", WRITE), rule("t", WRITE, denies=True))
