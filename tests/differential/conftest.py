"""The two brokers, which all tests of this folder share."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from raftkafka.base.errors import ErrorCode
from raftkafka.protocol.messages.describe_groups import DescribeGroupsRequest
from raftkafka.protocol.messages.find_coordinator import FindCoordinatorRequest
from raftkafka.protocol.messages.init_producer_id import InitProducerIdRequest
from tests.differential import brokers
from tests.differential.pair import STARTING, error_codes, on_errors, sequence
from tests.java.apache_kafka import kafka_home


@pytest.fixture(scope="package")
def ports(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[int, int]]:
    """The ports of Apache Kafka and of raftkafka. Their group and transaction coordinators have loaded."""
    kafka_home()
    with brokers.apache_kafka(tmp_path_factory.mktemp("apache")) as kafka, brokers.raftkafka(tmp_path_factory.mktemp("ours")) as ours:
        with sequence((kafka, ours), seed=0) as pair:
            for key_type in (0, 1):
                find = FindCoordinatorRequest(key="any", key_type=key_type)
                pair.wait(find, 3, retry=lambda response: error_codes(response) != {ErrorCode.NONE})
            pair.wait(DescribeGroupsRequest(groups=["any"]), 5, retry=on_errors(*STARTING))
            start = InitProducerIdRequest(transactional_id=pair.name("any"), transaction_timeout_ms=60_000)
            pair.wait(start, 4, retry=on_errors(*STARTING))
        yield kafka, ours
