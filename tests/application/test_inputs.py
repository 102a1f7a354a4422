"""Tests the search for ids, the input file, and the TOML file."""

from __future__ import annotations

from pathlib import Path

import pytest
from click.testing import CliRunner

from jepsen_like.application.inputs import IdFinder, Input, InputRecord, InvalidInput, read_input_file
from jepsen_like.application.settings import Application, Guarantee
from jepsen_like.chaos.run import Options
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


def test_runs_use_different_ids() -> None:
    assert len({next(iter(Input(topic="t", templates=["{id}"]))).id for _ in range(10)}) > 1


def read(tmp_path: Path, text: str, *, encoding: str = "utf-8", **fields: str) -> tuple[list[str], list[InputRecord]]:
    (tmp_path / "in.jsonl").write_bytes(text.encode(encoding))
    return read_input_file(tmp_path / "in.jsonl", id_field=fields.get("id_field", "id"), key_field=fields.get("key_field"))


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_file_has_records_or_templates(tmp_path: Path, encoding: str) -> None:
    line = '{"order": {"no": 1234567}, "name": "주문"}'
    assert read(tmp_path, f"{line}\r\n\r\n", encoding=encoding, id_field="order.no", key_field="name") == ([], [("1234567", "주문", line)])
    assert read(tmp_path, '{"id": {id}}', encoding=encoding) == (['{"id": {id}}'], [])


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
        "raftkafka.cli.chaos_commands.run_application_tests", lambda context, options, _: runs.append((application_of(context), options))
    )
    (tmp_path / "orders.jsonl").write_text('{"id": "order-1"}')
    (tmp_path / "chaos.toml").write_text(
        'run = "./app"\ninstances = 2\nguarantee = "exactly-once"\nallow = ["retry-storm:billing"]\n'
        '[input]\ntopic = "orders"\nfile = "orders.jsonl"\n[output]\ncommand = "psql"\n[set]\nnum.partitions = 6\n'
    )
    result = CliRunner().invoke(commands, ["chaos", "--config", str(tmp_path / "chaos.toml"), "--instances", "3"])
    assert result.exit_code == 0, result.output
    ((application, options),) = runs
    assert (application.instances, application.may_crash, application.directory) == (3, True, tmp_path)
    assert (application.allowed, options.settings) == ([("retry-storm", "billing")], {"num.partitions": "6"})
    assert application.input is not None
    assert application.output is not None
    assert (application.input.records[0].id, application.output.guarantee) == ("order-1", Guarantee.EXACTLY_ONCE)


@pytest.mark.parametrize(
    ("text", "error"),
    [
        ("run = ./app", "is not valid TOML"),
        ("", "has no keys"),
        ('instances = 2\n[input]\ntopic = "a"', "--instances needs --run"),
        ('run = "x"\n[input]\ntopik = "a"', "there is no key 'input.topik'. Did you mean input-topic?"),
        ('run = "x"\n[output]\ntopic = "a"\nguarantee = "exactly-once"', "Move guarantee above the first table"),
        ('run = "x"\ninstances = "2"', "instances: expected an integer"),
        ('run = "x"\ninstances = 50', "instances: 50 is not in the range"),
        ('run = ["node", "app.js"]', "run: expected a string"),
        ('run = "x"\nguarantee = "once"', "guarantee: 'once' is not one of"),
        ('run = "x"\n[input]\ntopic = "a"\nfile = "missing"', "missing: it cannot be read"),
    ],
)
def test_mistake_in_the_toml_file_is_reported_before_anything_starts(tmp_path: Path, text: str, error: str) -> None:
    (tmp_path / "chaos.toml").write_text(text)
    result = CliRunner().invoke(commands, ["chaos", "--config", str(tmp_path / "chaos.toml"), "--output", str(tmp_path / "reports")])
    assert (result.exit_code, error in result.output, (tmp_path / "reports").exists()) == (2, True, False), result.output
