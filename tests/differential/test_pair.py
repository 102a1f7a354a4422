"""The comparison hides generated ids, and nothing else."""

from __future__ import annotations

import pytest

from raftkafka.protocol.messages.end_txn import EndTxnRequest
from raftkafka.protocol.messages.init_producer_id import InitProducerIdRequest
from tests.differential.pair import Pair, sequence

pytestmark = [pytest.mark.java, pytest.mark.long, pytest.mark.cluster]


def test_each_broker_gets_its_own_producer_id_back(ports: tuple[int, int]) -> None:
    with sequence(ports, seed=1) as pair:
        name = pair.name("orders")
        producer = pair.send(InitProducerIdRequest(transactional_id=name, transaction_timeout_ms=60_000), 4)
        ended = pair.send(EndTxnRequest(transactional_id=name, producer_id=producer.producer_id, committed=False), 5)
        assert (ended.error_code, ended.producer_id, ended.producer_epoch) == (0, producer.producer_id, 1)


def test_a_difference_is_reported_with_the_seed_and_the_sequence(ports: tuple[int, int]) -> None:
    def with_an_extra_request_to_raftkafka(pair: Pair) -> None:
        start = InitProducerIdRequest(transactional_id=pair.name("orders"), transaction_timeout_ms=60_000)
        pair.send(start, 4)
        pair.raftkafka.write(start, 4, "")
        pair.raftkafka.read(start, 4, "")
        pair.send(start, 4)

    with pytest.raises(AssertionError) as failure, sequence(ports, seed=17) as pair:
        with_an_extra_request_to_raftkafka(pair)
    assert "response.producer_epoch: Apache Kafka 1, raftkafka 2" in str(failure.value)
    (note,) = failure.value.__notes__
    assert "seed 17" in note
    assert note.count("v4 InitProducerIdRequest(transactional_id='orders-") == 2
