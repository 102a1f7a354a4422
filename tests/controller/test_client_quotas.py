"""AlterClientQuotas. The expected error messages come from a running Apache Kafka 4.3.1."""

from __future__ import annotations

from typing import Any

import pytest

from raftkafka.base.errors import ErrorCode
from raftkafka.protocol.messages.alter_client_quotas import AlterClientQuotasRequest, EntityData, EntryData, OpData
from tests.controller.world import World

Entity = tuple[tuple[str, str | None], ...]
USER_A: Entity = (("user", "a"),)
IP: Entity = (("ip", "1.2.3.4"),)


@pytest.fixture
def world() -> World:
    return World().join(1)


def entry(entity: Entity, *ops: tuple[str, float | None]) -> EntryData:
    return EntryData(
        entity=[EntityData(entity_type=kind, entity_name=name) for kind, name in entity],
        ops=[OpData(key=key, value=value or 0.0, remove=value is None) for key, value in ops],
    )


def alter(world: World, *entries: EntryData, validate_only: bool = False) -> list[Any]:
    responses: list[Any] = world.call(AlterClientQuotasRequest(entries=list(entries), validate_only=validate_only)).entries
    return responses


def test_quotas_are_set_changed_and_removed(world: World) -> None:
    alter(world, entry(USER_A, ("producer_byte_rate", 10.0), ("request_percentage", 0.5)))
    assert world.image.quotas.by_entity == {USER_A: {"producer_byte_rate": 10.0, "request_percentage": 0.5}}
    alter(world, entry(USER_A, ("producer_byte_rate", 20.0), ("request_percentage", None)))
    assert world.image.quotas.by_entity == {USER_A: {"producer_byte_rate": 20.0}}
    alter(world, entry(USER_A, ("producer_byte_rate", None), ("never.set", None)))
    assert world.image.quotas.by_entity == {}


def test_order_of_entity_components_does_not_matter(world: World) -> None:
    for parts in ((("user", "a"), ("client-id", None)), (("client-id", None), ("user", "a"))):
        (responses,) = alter(world, entry(parts, ("producer_byte_rate", 10.0)))
        assert [(part.entity_type, part.entity_name) for part in responses.entity] == [("client-id", None), ("user", "a")]
    assert len(world.image.quotas.by_entity) == 1


def test_last_of_duplicate_entity_types_wins(world: World) -> None:
    alter(world, entry((("user", "a"), ("user", "b")), ("producer_byte_rate", 10.0)))
    assert list(world.image.quotas.by_entity) == [(("user", "b"),)]


def test_validate_only_and_unchanged_values_write_nothing(world: World) -> None:
    alter(world, entry(USER_A, ("producer_byte_rate", 10.0)))
    before = len(world.log.entries)
    alter(world, entry(USER_A, ("producer_byte_rate", 20.0)), validate_only=True)
    alter(world, entry(USER_A, ("producer_byte_rate", 10.0)))
    assert len(world.log.entries) == before


@pytest.mark.parametrize(
    ("entity", "key", "value", "message"),
    [
        ((), "producer_byte_rate", 10.0, "Invalid empty client quota entity"),
        ((("foo", "a"),), "producer_byte_rate", 10.0, "Unhandled client quota entity type: foo"),
        ((("user", ""),), "producer_byte_rate", 10.0, "Empty user not supported"),
        (
            (("user", "a"), ("ip", "1.2.3.4")),
            "producer_byte_rate",
            10.0,
            "Invalid quota entity combination, IP entity shouldnot be combined with User or ClientId",
        ),
        ((("ip", "foo bar"),), "connection_creation_rate", 10.0, "foo bar is not a valid IP or resolvable host."),
        (IP, "producer_byte_rate", 10.0, "Invalid configuration key producer_byte_rate"),
        (IP, "connection_creation_rate", 10.5, "connection_creation_rate cannot be a fractional value."),
        (USER_A, "connection_creation_rate", 10.0, "Invalid configuration key connection_creation_rate"),
        (USER_A, "no.such", 10.0, "Invalid configuration key no.such"),
        (USER_A, "producer_byte_rate", 0.0, "Quota producer_byte_rate must be greater than 0"),
        (USER_A, "producer_byte_rate", -5.0, "Quota producer_byte_rate must be greater than 0"),
        (USER_A, "producer_byte_rate", 10.5, "producer_byte_rate cannot be a fractional value."),
        (USER_A, "producer_byte_rate", 1e20, "Proposed value for producer_byte_rate is too large for a LONG."),
        (USER_A, "producer_byte_rate", float("inf"), "Proposed value for producer_byte_rate is too large for a LONG."),
        (USER_A, "request_percentage", float("nan"), "Quota request_percentage must be greater than 0"),
    ],
)
def test_invalid_quota_is_rejected(world: World, entity: Entity, key: str, value: float, message: str) -> None:
    before = len(world.log.entries)
    given = EntryData(entity=[EntityData(entity_type=kind, entity_name=name) for kind, name in entity], ops=[OpData(key=key, value=value)])
    (responses,) = alter(world, given)
    assert (responses.error_code, responses.error_message) == (ErrorCode.INVALID_REQUEST, message)
    assert len(world.log.entries) == before


def test_invalid_entity_does_not_affect_the_others(world: World) -> None:
    responses = alter(world, entry(USER_A, ("no.such", 1.0)), entry((("user", "b"),), ("producer_byte_rate", 1.0)))
    assert [each.error_code for each in responses] == [ErrorCode.INVALID_REQUEST, 0]
    assert list(world.image.quotas.by_entity) == [(("user", "b"),)]


def test_duplicate_key_is_rejected(world: World) -> None:
    (responses,) = alter(world, entry(USER_A, ("producer_byte_rate", 1.0), ("producer_byte_rate", 2.0)))
    assert responses.error_message == "Ignoring duplicate entity ClientQuotaEntity(entries={user=a})"
