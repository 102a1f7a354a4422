"""The initial SCRAM users of a new cluster."""

from __future__ import annotations

import pytest

from raftkafka.broker.bootstrap.initial_users import INITIAL_USERS_FILE, InvalidScramUser, parse_user
from raftkafka.metadata.records import encode_batch
from raftkafka.metadata.scram import ScramUser
from raftkafka.security.scram import credential_from, salted_password
from tests.broker.one_node import OneNode


def test_initial_users_are_written_to_the_metadata() -> None:
    node = OneNode(is_up=False)
    user = parse_user("SCRAM-SHA-512=[name=admin,password=secret,iterations=8192]")
    node.disk.replace_file(f"data/{INITIAL_USERS_FILE}", encode_batch([user]))
    node.restart()
    node.run(1_000)
    kept = node.node.components.services.image.scram.users[ScramUser(2, "admin")]
    salted = salted_password("SCRAM-SHA-512", "secret", kept.salt, 8192)
    assert kept.stored_key == credential_from("SCRAM-SHA-512", salted, kept.salt, 8192).stored_key
    assert "secret" not in repr(user)


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ("admin:secret", "A user is given as"),
        ("SCRAM-SHA-256=[password=x]", "You must supply 'name'"),
        ("SCRAM-SHA-256=[name=x]", "one of 'password' or 'saltedpassword'"),
        ("SCRAM-SHA-256=[name=x,saltedpassword=eA==]", "You must supply 'salt'"),
        ("SCRAM-SHA-256=[name=x,password=y,iterations=5]", "from 4096 to 16384"),
        ("SCRAM-SHA-256=[name=x,pasword=y]", "Unknown field pasword"),
    ],
)
def test_invalid_user_specification_is_rejected(text: str, reason: str) -> None:
    with pytest.raises(InvalidScramUser, match=reason):
        parse_user(text)
