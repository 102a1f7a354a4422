"""Decodes what confluent-kafka's own serializers have written, through a mock registry."""

from __future__ import annotations

import datetime
import decimal
import json
import sys

import pytest

pytest.importorskip("fastavro", reason="the extra schema-registry is not installed")

from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.json_schema import JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufSerializer
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory, text_format, timestamp_pb2

from raftkafka.cluster.layout import ClusterError
from raftkafka.console.records.registry_option import open_registry
from raftkafka.console.records.schemas import Decoded, schema_id_of
from tests.console.mock_registry import CONTEXT, avro_order, mock_registry

pytestmark = pytest.mark.slow

MONEY_PROTO = """name: "money.proto" package: "shop" syntax: "proto3"
message_type { name: "Money" field { name: "cents" number: 1 type: TYPE_INT64 label: LABEL_OPTIONAL } }"""
ORDER_PROTO = """name: "order.proto" package: "shop" syntax: "proto3"
dependency: "money.proto" dependency: "google/protobuf/timestamp.proto"
message_type { name: "Other" }
message_type { name: "Outer" nested_type { name: "Order"
  field { name: "total_price" number: 1 type: TYPE_MESSAGE type_name: ".shop.Money" label: LABEL_OPTIONAL }
  field { name: "at" number: 2 type: TYPE_MESSAGE type_name: ".google.protobuf.Timestamp" label: LABEL_OPTIONAL }
  field { name: "count" number: 3 type: TYPE_INT32 label: LABEL_OPTIONAL } } }"""


async def decoded(url: str, data: bytes) -> Decoded:
    return (await open_registry(url).decode([data]))[data]


async def test_avro_keeps_longs_decimals_bytes_and_times() -> None:
    types = {
        "id": "long",
        "price": {"type": "bytes", "logicalType": "decimal", "precision": 30, "scale": 2},
        "raw": "bytes",
        "day": {"type": "int", "logicalType": "date"},
    }
    schema = {"type": "record", "name": "Sale", "fields": [{"name": name, "type": kind} for name, kind in types.items()]}
    sale = {"id": 2**63 - 1, "price": decimal.Decimal("1.10"), "raw": b"\xff\x00", "day": datetime.date(2026, 1, 31)}
    with mock_registry() as url:
        result = await decoded(url, avro_order(url, sale, schema))
    assert result == Decoded(format="Avro", text='{"id": 9223372036854775807, "price": "1.10", "raw": "ff00", "day": "2026-01-31"}')


async def test_nested_protobuf_message_with_imports_is_decoded_without_its_class() -> None:
    pool = descriptor_pool.DescriptorPool()
    pool.AddSerializedFile(timestamp_pb2.DESCRIPTOR.serialized_pb)
    for text in (MONEY_PROTO, ORDER_PROTO):
        pool.Add(text_format.Parse(text, descriptor_pb2.FileDescriptorProto()))
    order = message_factory.GetMessageClass(pool.FindMessageTypeByName("shop.Outer.Order"))
    with mock_registry() as url:
        serialize = ProtobufSerializer(order, SchemaRegistryClient({"url": url}))
        result = await decoded(url, serialize(order(total_price={"cents": 2**63 - 1}, at={"seconds": 60}), CONTEXT))
    assert (result.format, result.error) == ("Protobuf", None)
    assert json.loads(result.text or "") == {"total_price": {"cents": str(2**63 - 1)}, "at": "1970-01-01T00:01:00Z", "count": 0}


async def test_json_schema_payload_is_not_reformatted() -> None:
    with mock_registry() as url:
        data = JSONSerializer('{"title": "Order", "type": "object"}', SchemaRegistryClient({"url": url}))({"id": 1}, CONTEXT)
        assert await decoded(url, data[:5] + b'{"price":1.10}') == Decoded(format="JSON Schema", text='{"price":1.10}')


async def test_data_that_cannot_be_decoded_gets_a_reason_and_each_schema_is_requested_once() -> None:
    requests: list[str] = []
    with mock_registry(requests) as url:
        good = avro_order(url, {"id": 1, "note": "a note"})
        damaged, unknown = good[:-3], [b"\0\0\0\0\x63" + bytes([number]) for number in range(20)]
        requests.clear()
        results = await open_registry(url).decode([good, damaged, *unknown, b"plain text", None])
    assert results.keys() == {good, damaged, *unknown}
    assert results[good].text == '{"id": 1, "note": "a note"}'
    assert "does not match the schema" in str(results[damaged].error)
    assert "Schema not found" in str(results[unknown[-1]].error)
    assert sorted(requests) == ["/schemas/ids/1", "/schemas/ids/99"]


@pytest.mark.parametrize("data", [b"", b"\0\0\0\1", (42).to_bytes(8), b"\1\0\0\0\1x", b"\0\xff\0\0\1x"])
def test_other_binary_data_has_no_schema_id(data: bytes) -> None:
    assert schema_id_of(data) is None


def test_invalid_url_and_missing_extra_are_explained(monkeypatch: pytest.MonkeyPatch) -> None:
    for url in ("registry:8081", "http://", "http://registry:port"):
        with pytest.raises(ClusterError, match="http or https URL"):
            open_registry(url)
    monkeypatch.setitem(sys.modules, "raftkafka.console.records.schema_decoders", None)
    with mock_registry() as url, pytest.raises(ClusterError, match=r"pip install 'raftkafka\[schema-registry\]'"):
        open_registry(url)
