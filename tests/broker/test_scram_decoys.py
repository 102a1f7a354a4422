"""The first message of SCRAM does not reveal whether a user exists."""

from __future__ import annotations

import base64
import random
import re

import pytest

from raftkafka.base.randomness import child_rng
from raftkafka.metadata.image import MetadataImage, records_of
from raftkafka.metadata.scram import ScramImage, ScramReplay, decoy_key_records
from raftkafka.protocol.messages.alter_user_scram_credentials import (
    AlterUserScramCredentialsRequest,
    AlterUserScramCredentialsResponse,
    ScramCredentialUpsertion,
)
from raftkafka.security.scram_decoys import Decoys
from tests.broker.one_node import OneNode
from tests.broker.test_authentication import authenticate, secured_node

MECHANISM = "SCRAM-SHA-512"
NAMES = [f"unknown{number}" for number in range(30)]
JAVA_SALT = b"1d4lz0x9q7w2ykp5c8vnb3m6tr"


def add_user(node: OneNode, name: str, salt: bytes) -> None:
    user = ScramCredentialUpsertion(name=name, mechanism=2, iterations=8_192, salt=salt, salted_password=bytes(64))
    node.request(AlterUserScramCredentialsRequest(upsertions=[user]), AlterUserScramCredentialsResponse, version=0)


def challenge(node: OneNode, name: str) -> tuple[bytes, int]:
    response = authenticate(node, node.connect("CLOSED"), f"n,,n={name},r=abc".encode(), mechanism=MECHANISM)
    _, salt, iterations = bytes(response.auth_bytes).split(b",")
    return base64.b64decode(salt[2:]), int(iterations[2:])


@pytest.mark.slow
def test_a_decoy_looks_real_and_survives_restarts_and_password_changes() -> None:
    node = secured_node(mechanisms=MECHANISM)
    add_user(node, "alice", JAVA_SALT)
    assert challenge(node, "alice") == (JAVA_SALT, 8_192)
    salt, iterations = challenge(node, "bob")
    assert (len(salt), salt.isalnum(), iterations) == (len(JAVA_SALT), True, 8_192)
    add_user(node, "alice", JAVA_SALT[:-1] + b"x")
    node.restart()
    node.run(15_000)
    assert challenge(node, "bob") == (salt, iterations)


@pytest.mark.slow
def test_a_decoy_cannot_be_computed_from_the_cluster_id() -> None:
    first, second = secured_node(mechanisms=MECHANISM), secured_node(mechanisms=MECHANISM)
    second.restart()  # a different start time gives it a different random seed
    second.run(15_000)
    for node in (first, second):
        add_user(node, "alice", JAVA_SALT)
    assert challenge(first, "bob") != challenge(second, "bob")


@pytest.mark.parametrize(
    ("real", "pattern"),
    [
        (JAVA_SALT, rb"1[0-9a-o][0-9a-z]{24}"),
        (JAVA_SALT[1:], rb"[1-9a-z][0-9a-z]{24}"),
        (b"0123456789abcdef", rb"[0-9a-f]{16}"),
        (bytes(range(200, 232)) * 2, rb"(?s)(?=.*[\x80-\xff]).{64}"),
    ],
)
def test_decoys_have_the_format_of_real_salts(real: bytes, pattern: bytes) -> None:
    decoys = Decoys(key=b"key", mechanism=MECHANISM, credentials=[(real, 4_096)])
    salts = {decoys.of(name)[0] for name in NAMES}
    assert len(salts) == len(NAMES)
    assert all(re.fullmatch(pattern, salt) for salt in salts)


def test_a_new_format_changes_only_the_decoys_that_adopt_it() -> None:
    before = Decoys(key=b"key", mechanism=MECHANISM, credentials=[(JAVA_SALT, 4_096)])
    after = Decoys(key=b"key", mechanism=MECHANISM, credentials=[(JAVA_SALT, 4_096), (bytes(32), 8_192)])
    assert {after.of(name)[1] for name in NAMES} == {4_096, 8_192}
    assert all(after.of(name) == before.of(name) for name in NAMES if after.of(name)[1] == 4_096)


def test_the_decoy_key_is_not_a_user_and_is_kept_in_snapshots() -> None:
    replay = ScramReplay(ScramImage())
    for record in decoy_key_records(b"key"):
        replay.set(record)
    assert replay.finish() == ScramImage(users={}, decoy_key=b"key")
    assert list(records_of(MetadataImage(cluster_id="c", scram=replay.finish())))[-2:] == decoy_key_records(b"key")


def test_components_of_a_real_node_use_the_system_random_source() -> None:
    assert isinstance(child_rng(random.SystemRandom()), random.SystemRandom)
    assert child_rng(random.Random(1)).random() == child_rng(random.Random(1)).random()
