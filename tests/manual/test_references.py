"""Tests that the reference pages cover every command, option, key and field."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import attrs
import click
import pytest

from jepsen_like.application.checks.progress import GroupLag
from jepsen_like.application.checks.stalls import Stall
from jepsen_like.application.measurements import Measurements
from jepsen_like.application.reports.ci_reports import report_json
from jepsen_like.application.setup_problems import SetupProblem, Symptom
from jepsen_like.application.short_plans import ShortPlan
from jepsen_like.application.traits import TRAIT_ORDER
from jepsen_like.application.trial_results import TrialOutcome, TrialResult
from raftkafka.cli.application_options import application_of, check_application_options
from raftkafka.cli.chaos_commands import chaos
from raftkafka.cli.commands import commands
from scripts.references.markdown import prose
from scripts.references.pages import FOLDER, PAGES
from tests.jepsen_like.application.test_reports import losing

APPLICATION = FOLDER.parents[1] / "jepsen_like" / "application"
OBJECTS_WITH_FREE_KEYS = ("clients", "clients.*.error_responses")


def text_of(page: str) -> str:
    return (FOLDER / page).read_text(encoding="utf-8")


@pytest.mark.slow
@pytest.mark.parametrize("path", PAGES, ids=lambda path: path.name)
def test_generated_page_is_current(path: Path) -> None:
    is_current = path.read_text(encoding="utf-8") == PAGES[path]()
    assert is_current, f"{path.name} is out of date. Run: make references"


def all_commands(command: click.Command = commands, path: str = "raftkafka") -> Iterator[tuple[str, click.Command]]:
    if isinstance(command, click.Group):
        for name, child in command.commands.items():
            yield f"{path} {name}", child
            yield from all_commands(child, f"{path} {name}")


def test_every_command_and_option_has_a_help_text_and_is_on_the_page() -> None:
    sections = dict(re.findall(r"(?ms)^#+ `([^`]+)`$(.*?)(?=^#+ `|\Z)", text_of("commands.md")))
    for path, command in all_commands():
        assert command.help and path in sections, f"{path} is not documented. Run: make references"
        for option in command.params:
            if isinstance(option, click.Option) and not option.hidden:
                assert option.help, f"{path} {option.opts[0]} needs a help text"
                assert f"| `{option.opts[0]}" in sections[path], f"{path} {option.opts[0]} is not documented. Run: make references"


def test_help_text_stays_text_in_markdown() -> None:
    assert prose("Use --set for <a> *b* in $HOME, not --a_b.") == r"Use `--set` for \<a> \*b\* in `$HOME`, not --a_b."


def test_chaos_toml_page_has_exactly_the_keys_that_a_file_may_have(tmp_path: Path) -> None:
    documented = re.findall(r"(?m)^\| `([a-z-]+)` \|", text_of("chaos-toml.md"))
    file = tmp_path / "chaos.toml"
    accepted = []
    for option in chaos.params:
        key = option.opts[0].removeprefix("--")
        file.write_text(f"{key} = [[]]")  # No key takes this value, so the error tells whether the key exists.
        with pytest.raises(click.UsageError) as error:
            chaos.make_context("chaos", ["--config", str(file)])
        if "there is no key" not in error.value.message:
            accepted.append(key)
    assert sorted(documented) == sorted(accepted), "Run: make references"


def test_examples_of_chaos_toml_are_valid(tmp_path: Path) -> None:
    examples = re.findall(r"(?s)```toml\n(.*?)```", text_of("chaos-toml.md"))
    assert examples
    for example in examples:
        (tmp_path / "chaos.toml").write_text(example)
        context = chaos.make_context("chaos", ["--config", str(tmp_path / "chaos.toml")])
        check_application_options(context)
        if context.params["application"]:
            application_of(context)


def full_report() -> dict[str, Any]:
    """Returns a report in which every object is present, and has all its optional fields."""
    report = losing()
    verdict = report.verdict
    fault = next(iter(verdict.faults))
    stall = Stall(
        client="app",
        partition="orders-0",
        old_leader=1,
        new_leader=2,
        changed_s=1,
        fault=fault,
        total_s=1,
        without_leader_s=1,
        to_notice_s=0,
    )
    # These labels are chosen one by one in the code, and no single run has them all.
    facts_source = (APPLICATION / "reports" / "facts.py").read_text(encoding="utf-8")
    facts = re.findall(r'facts\["(.+?)"\]', facts_source) + re.findall(r'"(\w+)": ', facts_source)
    totals = re.findall(r'totals\[[\w.]+\]\["(.+?)"\]', (APPLICATION / "client_sections.py").read_text(encoding="utf-8"))
    client = attrs.evolve(verdict.clients[0], settings=dict.fromkeys(TRAIT_ORDER, ()), totals=dict.fromkeys(totals, 1), stalls=[stall])
    verdict = attrs.evolve(
        verdict,
        clients=[client],
        trials=[TrialResult(name="plan/1", purpose="a crash", is_essential=True, outcome=TrialOutcome.NOT_TESTED)],
        findings=[attrs.evolve(verdict.findings[0], timeline=[(1.0, "An event.")])],
        lags=[GroupLag(group="billing", topic="orders", uncommitted=1, unfetched=1)],
        measured=Measurements(start_s=1.0),
        setup_problem=SetupProblem(symptom=Symptom.EXITED, text="It exited.", log_name="application.log"),
    )
    return json.loads(
        report_json(
            attrs.evolve(report, verdict=verdict, facts=dict.fromkeys(facts, ""), short_plans=[ShortPlan(faults=(), file=None, command="")])
        )
    )


def fields_in(value: Any, path: str = "") -> Iterator[tuple[str, str]]:
    """Yields the name of each field with the path of its object, such as `("findings[].advice", "text")`."""
    if isinstance(value, list):
        for item in value:
            yield from fields_in(item, f"{path}[]")
    elif isinstance(value, dict):
        for name, child in value.items():
            if path in OBJECTS_WITH_FREE_KEYS:
                yield from fields_in(child, f"{path}.*")
            else:
                yield path, name
                yield from fields_in(child, "faults[]" if name == "fault" else f"{path}.{name}".removeprefix("."))


def documented_names(column: str) -> Iterator[tuple[str, str]]:
    """Yields the names in the tables whose first column has this title, each with the path in the heading above it."""
    for section in re.split(r"(?m)^#+ ", text_of("report-json.md")):
        heading = section.partition("\n")[0]
        path = "" if heading == "The report" else heading.strip("`")
        for rows in re.findall(rf"(?m)^\| {column} \|.*\n((?:\|.*\n)+)", section):
            for row in rows.splitlines():
                yield from ((path, name) for name in re.findall(r"`(.+?)`", row.split("|")[1]))


def test_report_json_page_has_exactly_the_fields_of_a_report() -> None:
    assert set(documented_names("field")) == set(fields_in(full_report())), "Update docs/reference/report-json.md."


def test_report_json_page_has_every_symptom_of_a_setup_problem() -> None:
    assert {name for _, name in documented_names("symptom")} == {symptom.value for symptom in Symptom}
