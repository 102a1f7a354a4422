"""Quota lookup follows the precedence of KIP-55, and determines which clients share a quota."""

from __future__ import annotations

import pytest

from raftkafka.broker.quota.lookup import SharedQuota, connection_rate_of, quota_of
from raftkafka.metadata.client_quotas import ClientQuotasImage, quota_entity

KEY = "producer_byte_rate"
IN_ORDER: list[tuple[list[tuple[str, str | None]], tuple[str, str]]] = [
    ([("user", "u"), ("client-id", "c")], ("u", "c")),
    ([("user", "u"), ("client-id", None)], ("u", "c")),
    ([("user", "u")], ("u", "")),
    ([("user", None), ("client-id", "c")], ("u", "c")),
    ([("user", None), ("client-id", None)], ("u", "c")),
    ([("user", None)], ("u", "")),
    ([("client-id", "c")], ("", "c")),
    ([("client-id", None)], ("", "c")),
]
"""The entities from most to least specific, each with the (user, client id) pair that shares the quota of client `u`, `c`."""


@pytest.mark.parametrize("first", range(len(IN_ORDER)))
def test_most_specific_quota_applies(first: int) -> None:
    by_entity = {quota_entity(parts): {KEY: float(1 + index)} for index, (parts, _) in enumerate(IN_ORDER) if index >= first}
    quotas = ClientQuotasImage(by_entity=by_entity)
    assert quota_of(quotas, KEY, user="u", client_id="c") == SharedQuota(float(1 + first), IN_ORDER[first][1])


def test_entity_with_only_another_quota_type_is_skipped() -> None:
    quotas = ClientQuotasImage(by_entity={(("user", "u"),): {"consumer_byte_rate": 1.0}, (("client-id", None),): {KEY: 2.0}})
    assert quota_of(quotas, KEY, user="u", client_id="c") == SharedQuota(2.0, ("", "c"))
    assert quota_of(quotas, "request_percentage", user="u", client_id="c") is None


def test_address_has_its_own_rate_or_the_default() -> None:
    quotas = ClientQuotasImage(
        by_entity={(("ip", "10.0.0.1"),): {"connection_creation_rate": 5.0}, (("ip", None),): {"connection_creation_rate": 7.0}}
    )
    assert (connection_rate_of(quotas, "10.0.0.1"), connection_rate_of(quotas, "10.0.0.2")) == (5.0, 7.0)
    assert connection_rate_of(ClientQuotasImage(), "10.0.0.1") is None
