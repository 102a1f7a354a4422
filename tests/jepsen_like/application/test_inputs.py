"""Tests the search for ids, templates, the input file, and the TOML file."""

from __future__ import annotations

import json
import random
import time
import uuid
from datetime import datetime
from pathlib import Path

import pytest
from click.testing import CliRunner

from jepsen_like.application.inputs.files import with_input_file
from jepsen_like.application.inputs.ids import IdFinder
from jepsen_like.application.inputs.settings import Header, Input, InputRecord, InvalidInput
from jepsen_like.application.inputs.templates import TemplateChecker, make_records
from jepsen_like.application.outputs.settings import Guarantee
from jepsen_like.application.settings import Application
from jepsen_like.chaos.options import Options
from raftkafka.cli.application_options import application_of
from raftkafka.cli.commands import commands


@pytest.mark.parametrize(
    ("data", "expected"),
    [
        (b'{"a": 900000001, "b": "INV900000001"}', ["900000001"]),
        (b"\x12900000001\x00", ["900000001"]),
        (b"\x0a\x09900000001\x32\x03abc", ["900000001"]),
        (b"1900000001 9000000012 12:00:00.900000001", []),
        (b"ORDER-10|order-1x", ["order-10", "order-1"]),
        (b"order-100", []),
    ],
)
def test_id_is_found_in_any_format_but_not_inside_another_number(data: bytes, expected: list[str]) -> None:
    assert IdFinder(["900000001", "order-1", "order-10"]).find(data) == expected


def test_uuid_is_found_before_a_protobuf_tag_that_is_a_digit() -> None:
    made_id = "1b4e28ba-2fa1-41d2-883f-0016d3cca427"
    assert IdFinder([made_id]).find(b"\x0a\x24" + made_id.encode() + b"\x32\x01x") == [made_id]


def test_occurrences_are_counted_across_parts_and_for_ids_that_are_added_later() -> None:
    finder = IdFinder(["a-long-id-of-a-file"])
    assert finder.count(b"900000001") == {}
    finder.add("900000001")
    counts = finder.count(b"[900000001,A-LONG-ID-OF-A-FILE,900000001]", None, b"900000001")
    assert list(counts.items()) == [("900000001", 3), ("a-long-id-of-a-file", 1)]


def test_finder_agrees_with_trying_every_id_at_every_place() -> None:
    generator = random.Random(1)
    ids = list({"".join(generator.choices("ab-", k=generator.randint(6, 30))) for _ in range(40)})
    text = "".join(generator.choice([generator.choice(ids), "a", "b", " "]) for _ in range(400))
    expected: dict[str, int] = {}
    position = 0
    while position < len(text):
        longest = max((record_id for record_id in ids if text.startswith(record_id, position)), key=len, default="")
        if longest:
            expected[longest] = expected.get(longest, 0) + 1
        position += len(longest) or 1
    assert IdFinder(ids).count(text.encode()) == expected


def test_runs_use_different_ids() -> None:
    assert len({next(make_records(Input(topic="t"))).id for _ in range(10)}) > 1


def test_uuid_is_the_same_in_value_key_and_headers_and_is_the_id_unless_a_template_has_an_id() -> None:
    source = Input(templates=["v {uuid}"], key_template="k {uuid}", header_templates=[Header("id", "{uuid}")])
    records = make_records(source)
    record = next(records)
    assert record == InputRecord(str(uuid.UUID(record.id)), f"k {record.id}", f"v {record.id}", (Header("id", record.id),))
    assert next(records).id != record.id
    numbered = next(make_records(Input(templates=["{uuid}"], header_templates=[Header("no", "{id}")])))
    assert numbered.id.isdigit()
    assert numbered.headers == (Header("no", numbered.id),)


def test_times_are_those_of_the_moment_at_which_the_record_is_requested(monkeypatch: pytest.MonkeyPatch) -> None:
    records = make_records(Input(templates=['["{now}", {now_ms}, {now_s}, "{other}", {id}]']))
    next(records)
    monkeypatch.setattr(time, "time", lambda: datetime.fromisoformat("2030-01-02T03:04:05.5Z").timestamp())
    assert json.loads(next(records).value or "")[:4] == ["2030-01-02T03:04:05.500Z", 1893553445500, 1893553445, "{other}"]


def test_id_may_be_only_in_the_key_or_in_a_header() -> None:
    TemplateChecker(Input(key_template="{id}")).check("constant")
    TemplateChecker(Input(header_templates=[Header("id", "{uuid}")])).check("")
    with pytest.raises(InvalidInput, match="it must contain"):
        TemplateChecker(Input()).check("{now}")


def read(tmp_path: Path, text: str, *, encoding: str = "utf-8", id_field: str = "id", key_field: str | None = None) -> Input:
    (tmp_path / "in.jsonl").write_bytes(text.encode(encoding))
    source = Input(topic="t", header_templates=[Header("type", "Created")])
    return with_input_file(source, tmp_path / "in.jsonl", id_field=id_field, key_field=key_field)


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_file_has_records_or_templates(tmp_path: Path, encoding: str) -> None:
    line = '{"order": {"no": 1234567}, "name": "주문"}'
    source = read(tmp_path, f"{line}\r\n\r\n", encoding=encoding, id_field="order.no", key_field="name")
    assert list(make_records(source)) == [InputRecord("1234567", "주문", line, (Header("type", "Created"),))]
    for template in ('{"id": {id}}', '{"id": "{uuid}"}'):
        source = read(tmp_path, template, encoding=encoding)
        assert (source.templates, source.records) == ([template], ())


def test_record_with_its_own_id_is_sent_unchanged_although_it_contains_a_placeholder(tmp_path: Path) -> None:
    line = '{"id": "order-1", "route": "/orders/{uuid}"}'
    assert [record.value for record in make_records(read(tmp_path, line))] == [line]


@pytest.mark.parametrize(
    ("text", "error"),
    [
        ("", "between 1 and"),
        ('{"id": "order-1"}\n{', "line 2: it is not JSON"),
        ('{"no": "order-1"}', "line 1: it has no field 'id'"),
        ('{"id": 7}', "at least six characters"),
        ('{"id": "order-1"}\n{"id": "ORDER-1"}', "also the id of line 1"),
        ('{"id": "order-1"}\n{"id": "order-2", "after": "order-1"}', "line 2: it also contains 'order-1'"),
        ('{"id": {id}}\n{"id": 1}', "line 2: it must contain {id}"),
        ('{"id": 1{id}}', "next to other digits"),
    ],
)
def test_file_whose_ids_could_hide_a_loss_is_rejected(tmp_path: Path, text: str, error: str) -> None:
    with pytest.raises(InvalidInput, match=error):
        read(tmp_path, text)


def test_toml_file_sets_the_options_and_the_command_line_overrides_it(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    runs: list[tuple[Application, Options]] = []
    monkeypatch.setattr(
        "raftkafka.cli.chaos_commands.run_application_tests", lambda context, options: runs.append((application_of(context), options))
    )
    (tmp_path / "orders.jsonl").write_text('{"id": "order-1"}')
    (tmp_path / "chaos.toml").write_text(
        'run = "./app"\ninstances = 2\nguarantee = "exactly-once"\nallow = ["retry-storm:billing"]\n'
        '[input]\ntopic = "orders"\nfile = "orders.jsonl"\n[input.header]\nce.id = "{id}"\n'
        '[output]\ncommand = "psql"\ncount = 2\n[set]\nnum.partitions = 6\n[env]\nA = "file"\nB = "file"\n'
    )
    result = CliRunner().invoke(commands, ["chaos", "--config", str(tmp_path / "chaos.toml"), "--instances", "3", "--env", "B=given"])
    assert result.exit_code == 0, result.output
    ((application, options),) = runs
    assert (application.instances, application.may_crash, application.directory) == (3, True, tmp_path)
    assert (application.allowed, options.settings) == ([("retry-storm", "billing", None)], {"num.partitions": "6"})
    assert application.input is not None
    assert next(make_records(application.input)).headers == (Header("ce.id", "order-1"),)
    assert application.variables == {"A": "file", "B": "given"}
    assert application.outputs is not None
    assert application.outputs.counts == {"the output command": (2, 2)}
    assert (application.input.records[0].id, application.outputs.guarantee) == ("order-1", Guarantee.EXACTLY_ONCE)


@pytest.mark.parametrize(
    ("text", "error"),
    [
        ("run = ./app", "is not valid TOML"),
        ("", "has no keys"),
        ("instances = 2", "--instances needs --run"),
        ('run = "x"\n[input]\ntopik = "a"', "there is no key 'input.topik'. Did you mean input-topic?"),
        ('run = "x"\n[output]\ntopic = "a"\nguarantee = "exactly-once"', "Move guarantee above the first table"),
        ('run = "x"\ninstances = "2"', "instances: expected an integer"),
        ('run = "x"\ninstances = 50', "instances: 50 is not in the range"),
        ('run = ["node", "app.js"]', "run: expected a string"),
        ('run = "x"\nguarantee = "once"', "guarantee: 'once' is not one of"),
        ('run = "x"\n[input]\ntopic = "a"\nfile = "missing"', "missing: it cannot be read"),
        ('run = "x"\n[input]\ncommand = " "', "--input-command needs a command"),
        ('run = "x"\n[input]\ncommand = "cat"\npoison = "x"', "--input-poison needs --input-topic"),
        ('run = "x"\n[input]\ncommand = "cat"\ntopic = "a"\nkey = "k"', "--input-key cannot be combined with --input-command"),
        ('run = "x"\n[input]\ntopic = "a"\nheader = ["id: {id}"]', "--input-header needs NAME=TEMPLATE"),
        ('run = "x"\nordered = true\n[input]\ntopic = "a"\nkey = "{uuid}"\n[output]\ntopic = "b"', "inputs that share a key"),
    ],
)
def test_mistake_in_the_toml_file_is_reported_before_anything_starts(tmp_path: Path, text: str, error: str) -> None:
    (tmp_path / "chaos.toml").write_text(text)
    result = CliRunner().invoke(commands, ["chaos", "--config", str(tmp_path / "chaos.toml"), "--output", str(tmp_path / "reports")])
    assert (result.exit_code, error in result.output, (tmp_path / "reports").exists()) == (2, True, False), result.output
