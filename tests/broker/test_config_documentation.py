"""DescribeConfigs documents every config that has an effect."""

from __future__ import annotations

import re

import pytest

from raftkafka.broker.config.broker_config import EFFECTIVE_KEYS
from raftkafka.metadata.config_defs import BROKER_DEFS, DYNAMIC_ONLY_DEFS, GROUP_DEFS, TOPIC_DEFS, documentation
from raftkafka.metadata.configs import ResourceType
from raftkafka.protocol.messages.describe_configs import DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResponse
from tests.broker.one_node import OneNode

BROKER_DOCS = {name: each.doc for name, each in {**BROKER_DEFS, **DYNAMIC_ONLY_DEFS}.items() if each.doc}
TOPIC_DOCS = {name: each.doc for name, each in TOPIC_DEFS.items() if each.doc}
GROUP_DOCS = {name: each.doc for name, each in GROUP_DEFS.items() if each.doc}


def test_every_config_with_an_effect_is_documented() -> None:
    assert BROKER_DOCS.keys() == {*(EFFECTIVE_KEYS & BROKER_DEFS.keys()), *DYNAMIC_ONLY_DEFS}
    assert TOPIC_DOCS.keys() == {name for name in TOPIC_DEFS if not name.startswith(("remote.", "local.", "preallocate"))}
    assert GROUP_DOCS.keys() == {name for name in GROUP_DEFS if not name.startswith("streams.")}


def test_each_text_is_one_sentence() -> None:
    for text in (*BROKER_DOCS.values(), *TOPIC_DOCS.values(), *GROUP_DOCS.values()):
        assert re.fullmatch(r"[A-Z].*\.", text) and ". " not in text, text


def test_per_listener_config_has_the_documentation_of_the_base_config() -> None:
    assert documentation(ResourceType.BROKER, "listener.name.external.ssl.client.auth") == BROKER_DOCS["ssl.client.auth"]


@pytest.mark.parametrize("is_requested", [True, False])
def test_documentation_is_returned_only_on_request(is_requested: bool) -> None:
    node = OneNode()
    node.create_topic("orders")
    resources = [
        DescribeConfigsResource(resource_type=ResourceType.TOPIC, resource_name="orders", configuration_keys=["retention.ms"]),
        DescribeConfigsResource(resource_type=ResourceType.GROUP, resource_name="g", configuration_keys=["share.isolation.level"]),
        DescribeConfigsResource(resource_type=ResourceType.BROKER, resource_name="1", configuration_keys=["node.id", "num.io.threads"]),
    ]
    request = DescribeConfigsRequest(resources=resources, include_documentation=is_requested)
    results = node.request(request, DescribeConfigsResponse, version=4).results
    expected = [TOPIC_DOCS["retention.ms"], GROUP_DOCS["share.isolation.level"], BROKER_DOCS["node.id"], None]
    assert [config.documentation for result in results for config in result.configs] == (expected if is_requested else [None] * 4)
