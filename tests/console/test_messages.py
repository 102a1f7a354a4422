"""Tests the message browser and the Transactions view of a real cluster in a real browser."""

from __future__ import annotations

import json
import re
from pathlib import Path
from typing import Any

import pytest
from confluent_kafka import Producer

from raftkafka.console.records.formats import SHOWN_CHARACTERS
from tests.console.browser import MARKUP, NEEDS_BROWSER, TIMEOUT_S, Running, click, dialog_of, expect, row_of, submit

pytestmark = NEEDS_BROWSER


def downloaded(page: Any) -> list[dict[str, Any]]:
    with page.expect_download() as download:
        click(page, "Download")
    return [json.loads(line) for line in Path(download.value.path()).read_bytes().splitlines()]


def test_json_and_binary_data_are_shown_exactly(page: Any, cluster: Running) -> None:
    value = '{"id":1234567890123456789,"price":1.10,"huge":1e999,"id":"a, \\"b\\": {","2":[],"1":{}}'
    cluster.create_topic("exact")
    cluster.produce("exact", value.encode(), key=(42).to_bytes(8), timestamp=1_700_000_000_000, headers=[(MARKUP, b"\xff")])
    page.goto("/#/topics/exact/messages")
    key, shown = page.locator("td.of-key pre"), page.locator("td.of-value pre")
    expect(key).to_have_text("00 00 00 00 00 00 00 2a")
    expect(page.locator("td.of-time")).to_contain_text("2023-11-1")
    page.get_by_label("Value format").select_option("json")
    expect(shown).to_contain_text('"id": 1234567890123456789')
    lines = ['"id": 1234567890123456789,', '"price": 1.10,', '"huge": 1e999,', '"id": "a, \\"b\\": {",', '"2": [],', '"1": {}']
    assert shown.text_content() == "{\n  " + "\n  ".join(lines) + "\n}"
    page.get_by_label("Value format").select_option("hex")
    expect(shown).to_have_text(value.encode().hex(" "))
    click(page, "Show details")
    expect(page.locator(".details")).to_contain_text(f"Header {MARKUP} 1 Bff")
    (line,) = downloaded(page)
    assert line == {
        "topic": "exact",
        "partition": 0,
        "offset": 0,
        "timestamp": 1_700_000_000_000,
        "key": "000000000000002a",
        "keyEncoding": "hex",
        "value": value,
        "headers": [{"key": MARKUP, "value": "ff", "valueEncoding": "hex"}],
    }


def test_header_values_are_produced_as_they_were_typed(page: Any, cluster: Running) -> None:
    headers = {"accept": "text/html, a=b", " padded ": " x "}
    cluster.create_topic("headed")
    page.goto("/#/topics/headed/messages")
    click(page, "Produce")
    for name, value in headers.items():
        click(page, "Add header")
        page.get_by_label("Header name").last.fill(name)
        page.get_by_label("Header value").last.fill(value)
    submit(page)
    expect(page.locator("td.of-value")).to_contain_text("2 headers")
    assert {each["key"]: each["value"] for each in downloaded(page)[0]["headers"]} == headers


def test_keys_and_values_have_their_own_formats_and_a_record_is_resent_exactly(page: Any, cluster: Running) -> None:
    timestamp, large = 1_700_000_000_000, b"\xff" * (SHOWN_CHARACTERS + 1)
    cluster.create_topic("numbers", partitions=2)
    cluster.produce("numbers", large, key=timestamp.to_bytes(8), partition=1, headers=[("none", None), ("raw", b"\xfe")])
    page.goto("/#/topics/numbers/messages")
    expect(page.locator("td.of-key")).to_have_text(f"hex{timestamp.to_bytes(8).hex(' ')}")
    click(page, "Show details")
    click(page, "Resend")
    submit(page)
    expect(page.locator("td.of-key")).to_have_count(2)
    first, second = ({**line, "offset": 0, "timestamp": 0} for line in downloaded(page))
    assert first == second and "keySchemaId" not in first

    click(page, "Produce")
    for label, text, name in (("Key", "-5", "long"), ("Value", "2147483648", "int")):
        dialog_of(page).get_by_role("textbox", name=label, exact=True).fill(text)
        dialog_of(page).get_by_label(f"{label} format").select_option(name)
    click(dialog_of(page), "Produce")
    expect(dialog_of(page).locator(".failure")).to_contain_text("Cannot write '2147483648' as Int: enter a whole number from -2147483648")
    dialog_of(page).locator("textarea").fill("7")
    click(dialog_of(page), "Produce")
    expect(dialog_of(page)).to_have_count(0)
    page.get_by_label("Key format").select_option("long")
    page.get_by_label("Value format").select_option("int")
    page.reload()
    expect(page.locator("td.of-key")).to_have_text(["-5", str(timestamp), str(timestamp)])
    expect(page.locator("td.of-value")).to_have_text(["7", *[re.compile("^not Int")] * 2])
    page.get_by_label("Exact key").fill("-5")
    click(page, "Search")
    assert [(line["keyDecoded"], line["value"]) for line in downloaded(page)] == [("-5", "00000007")]


def test_paging_and_download_cover_every_record_once(page: Any, cluster: Running) -> None:
    cluster.create_topic("paged", partitions=2, config={"message.timestamp.after.max.ms": str(2**63 - 1)})
    cluster.produce("paged", b"y" * (SHOWN_CHARACTERS + 1), b"few", partition=1, timestamp=2**62)
    cluster.produce("paged", *(b"record %d" % number for number in range(150)), partition=0)
    page.goto("/#/topics/paged/messages")
    expect(page.locator("td.of-value", has_text="truncated")).to_have_count(1)
    click(page, "Load more")
    expect(page.locator(".records tbody")).to_have_count(152)
    lines = downloaded(page)
    assert (len(lines), max(len(line["value"]) for line in lines)) == (152, SHOWN_CHARACTERS + 1)
    page.get_by_label("Contains text").fill("RECORD 14")
    click(page, "Search")
    expect(page.locator(".records tbody")).to_have_count(11)
    assert len(downloaded(page)) == 11
    for start in ("offset", "time"):
        page.get_by_label("Start position").select_option(start)
        click(page, "Search")
        expect(page.locator("#view .empty")).to_have_text("Enter where to start, then select Search.")
    page.get_by_label("Start position").select_option("live")
    expect(page.locator("#view")).to_contain_text("Waiting for new records.")
    cluster.produce("paged", b"record 14 again", partition=1)
    expect(page.locator("td.of-value pre")).to_have_text("record 14 again")


def test_aborted_and_open_transactions_are_marked_and_hold_back_consumers(page: Any, cluster: Running) -> None:
    cluster.create_topic("ledger")
    producer = Producer(cluster.settings({"transactional.id": MARKUP, "transaction.timeout.ms": 600_000}))
    producer.init_transactions(TIMEOUT_S)
    # The aborted record fills a fetch, so that its marker is not in the same response.
    for value, end in ((b"kept", producer.commit_transaction), (b"gone" + b" " * 300_000, producer.abort_transaction), (b"open", None)):
        producer.begin_transaction()
        producer.produce("ledger", value)
        assert producer.flush(TIMEOUT_S) == 0
        if end is not None:
            end(TIMEOUT_S)
    cluster.produce("ledger", b"plain")
    cluster.commit(f"waiting {MARKUP}", "ledger", {0: 4})
    cluster.commit("passed", "ledger", {0: 6})
    page.goto("/#/topics/ledger/messages")
    values = page.locator("td.of-value")
    expect(values).to_have_text(["plain", "pendingopen", re.compile("^abortedgone"), "kept"])
    page.get_by_label("Isolation level").select_option("read_committed")
    expect(values).to_have_text(["kept"])
    assert [(line["value"], line["transaction"]) for line in downloaded(page)] == [("kept", "committed")]

    page.goto("/#/transactions")
    expect(page.locator(".transaction .bar")).to_contain_text(re.compile(f"{re.escape(MARKUP)}Ongoingopen for .*timeout 10 minutes"))
    expect(page.locator(".transaction td")).to_have_text(["ledger-0", "4", "2", f"waiting {MARKUP}"])
    expect(row_of(page, "open from offset 4")).to_contain_text("ledger-0")
    producer.commit_transaction(TIMEOUT_S)
    expect(page.locator("#view")).to_contain_text("No transaction is open.")
    expect(row_of(page, "CompleteCommit")).to_contain_text(MARKUP)


def test_records_with_a_schema_are_decoded_only_with_a_registry(page: Any, cluster: Running) -> None:
    pytest.importorskip("fastavro", reason="the extra schema-registry is not installed")
    from tests.console.mock_registry import avro_order, mock_registry

    with mock_registry() as url:
        data = avro_order(url, {"id": 2**63 - 1, "note": MARKUP})
        cluster.create_topic("typed")
        cluster.produce("typed", data)
        page.goto("/#/topics/typed/messages")
        expect(page.locator("td.of-value")).to_have_text(f"schema id 1hex{data.hex(' ')}")
        with cluster.console("--schema-registry", url, "--read-only") as address:
            page.goto(f"{address}/#/topics/typed/messages")
            page.get_by_label("Contains text").fill(str(2**63 - 1))
            click(page, "Search")
            decoded = json.dumps({"id": 2**63 - 1, "note": MARKUP})
            expect(page.locator("td.of-value")).to_have_text(f"Avro schema id 1{decoded}")
            assert {"value": data.hex(), "valueSchemaId": 1, "valueDecoded": decoded}.items() <= downloaded(page)[0].items()
            expect(page.get_by_role("button", name=re.compile("Produce|Delete|Add"))).to_have_count(0)
        with cluster.console("--schema-registry", url) as address:
            page.goto(f"{address}/#/topics/typed/messages")
            click(page, "Produce")
            dialog_of(page).locator("textarea").fill('{"id": 2, "note": "typed"}')
            dialog_of(page).get_by_label("Value format").select_option("schema")
            expect(dialog_of(page).get_by_label("Subject")).to_contain_text("orders-value")
            dialog_of(page).get_by_label("Subject").select_option("orders-value")
            submit(page)
            expect(page.locator("td.of-value")).to_have_count(2)
            assert downloaded(page)[1]["value"] == avro_order(url, {"id": 2, "note": "typed"}).hex()
