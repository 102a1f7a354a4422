"""Decodes what confluent-kafka's own serializers have written, through a mock registry."""

from __future__ import annotations

import datetime
import decimal
import json
import sys
from pathlib import Path

import pytest

pytest.importorskip("fastavro", reason="the extra schema-registry is not installed")

from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.json_schema import JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufSerializer
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory, text_format, timestamp_pb2

from raftkafka.cluster.layout import ClusterError
from raftkafka.console.handlers import BadRequest
from raftkafka.console.records.registry_option import open_registry, open_serdes
from raftkafka.console.records.schemas import Decoded, schema_id_of
from tests.console.mock_registry import CONTEXT, avro_order, mock_registry, register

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


async def test_proto_text_with_a_map_an_optional_field_and_imports_is_read_and_written() -> None:
    text = """syntax = "proto3"; package shop; import "types/money.proto"; import "google/type/date.proto";
        message Order { map<string, string> tags = 1; optional int32 count = 2; Money total = 3; google.type.Date day = 4;
                        message Line { string sku = 1; } }"""
    with mock_registry() as url:
        register(url, "types/money.proto", "PROTOBUF", 'syntax = "proto3"; package shop; message Money { int64 cents = 1; }')
        prefix, registry = register(url, "orders", "PROTOBUF", text, "types/money.proto"), open_registry(url)
        order = prefix + bytes.fromhex("00 0a060a016b120176 1000 1a020807")
        # The first serializer does not count the entry type of the map, and the second does.
        lines = [prefix + bytes.fromhex(f"0400{index} 0a0161") for index in ("00", "02")]
        results = await registry.decode([order, *lines])
        assert [each.text for each in results.values()] == [
            '{"tags": {"k": "v"}, "count": 0, "total": {"cents": "7"}}',
            *['{"sku": "a"}'] * 2,
        ]
        assert await registry.encode(2, results[order].text or "", "") == order
        assert await registry.encode(2, '{"sku": "a"}', "shop.Order.Line") == lines[0]


ANY_AND_TIME = """syntax = "proto3"; import "google/protobuf/any.proto"; import "google/protobuf/timestamp.proto";
    message A { google.protobuf.Any any = 1; google.protobuf.Timestamp at = 2; }"""


@pytest.mark.parametrize(
    ("kind", "schema", "payload", "expected"),
    [
        ("AVRO", '{"type": "record", "name": "Empty", "fields": []}', "", {}),
        ("AVRO", '{"type": "long", "logicalType": "timestamp-millis"}', "feffffffffffffffff01", 2**63 - 1),
        ("AVRO", '{"type": "string", "logicalType": "uuid"}', "0278", "x"),
        ("PROTOBUF", ANY_AND_TIME, "00 0a080a03782f59120101", {"any": {"type_url": "x/Y", "value": "01"}}),
        ("PROTOBUF", ANY_AND_TIME, "00 1207 08808080808020", {"at": {"seconds": 2**40}}),
    ],
)
async def test_valid_data_without_a_usual_json_form_is_decoded(kind: str, schema: str, payload: str, expected: object) -> None:
    with mock_registry() as url:
        result = await decoded(url, register(url, "odd", kind, schema) + bytes.fromhex(payload))
    assert (result.error, json.loads(result.text or "null")) == (None, expected)


async def test_json_is_written_only_if_it_matches_its_schema() -> None:
    part = {"type": "record", "name": "Part", "namespace": "shop", "fields": [{"name": "raw", "type": "bytes"}]}
    types = {
        "part": ["null", "shop.Part"],
        "parts": ["null", {"type": "array", "items": "shop.Part"}],
        "at": ["null", {"type": "long", "logicalType": "timestamp-millis"}],
        "price": {"type": "bytes", "logicalType": "decimal", "precision": 9, "scale": 2},
    }
    sale = {"type": "record", "name": "Sale", "fields": [{"name": name, "type": kind} for name, kind in types.items()]}
    given = {"part": {"raw": "ff00"}, "parts": [{"raw": ""}], "at": "2026-01-31T12:00:00+00:00", "price": "1.10"}
    with mock_registry() as url:
        register(url, "part", "AVRO", json.dumps(part))
        register(url, "sale", "AVRO", json.dumps(sale), "part")
        register(url, "json", "JSON", '{"type": "object", "required": ["id"]}')
        registry = open_registry(url)
        assert json.loads((await decoded(url, await registry.encode(2, json.dumps(given), ""))).text or "") == given
        assert await registry.encode(3, '{"id":1.10}', "") == b'\0\0\0\0\3{"id":1.10}'
        for schema_id, wrong, reason in ((2, {**given, "typo": 1}, "no field typo"), (2, {**given, "part": 1}, "union"), (3, {}, "'id'")):
            with pytest.raises(BadRequest, match=f"does not match schema {schema_id}.*{reason}"):
                await registry.encode(schema_id, json.dumps(wrong), "")


async def test_descriptor_file_reads_and_writes_without_a_registry(tmp_path: Path) -> None:
    files = [text_format.Parse(text, descriptor_pb2.FileDescriptorProto()) for text in (ORDER_PROTO, MONEY_PROTO)]
    (path := tmp_path / "shop.desc").write_bytes(descriptor_pb2.FileDescriptorSet(file=files).SerializeToString())
    serdes = open_serdes(None, [str(path)])
    results = await serdes.decode("protobuf:shop.Money", [b"\x08\x07", b"\0\0\0\0\1\0\x08\x07"])
    assert [each.text for each in results.values()] == ['{"cents": "7"}'] * 2
    assert await serdes.encode("protobuf:shop.Money", '{"cents": 7}', schema_id=0, type_name="") == b"\x08\x07"
    path.write_text('syntax = "proto3";')
    with pytest.raises(ClusterError, match="descriptor_set_out"):
        open_serdes(None, [str(path)])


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
    assert "Schema not found" in str(results[unknown[-1]].error) and results[unknown[-1]].is_unknown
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
