"""`raftkafka rules`: lists the safety rules that can be disabled, the failure that each prevents, and its stored counter-example."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from pathlib import Path
from textwrap import fill, indent

import click

from raftkafka.base.advice import advised
from raftkafka.base.data_files import COUNTEREXAMPLES
from raftkafka.base.rule_texts import RULE_TEXTS, Area
from raftkafka.base.rules import BROKEN_RULES_KEY, Rule, UnknownRule, rule_named

WIDTH = 110
BREAKS = "# Breaks: "
"""The prefix of the line in a stored counter-example that names the violated invariant."""

WITHOUT_INVARIANT = {
    "batches": "the log is not what its producers have sent",
    "clients": "a client notices",
    "progress": "the cluster does not recover",
    "simulation": "a node cannot go on",
}
"""Descriptions of the failures that no invariant detects, by the name of the check that detects them."""


@click.command("rules", epilog="Exit code: 0 good, 2 there is no such rule.")
@click.argument("name", required=False)
@click.option("--markdown", is_flag=True, help="All rules as the text of docs/rules.md.")
def rules(name: str | None, markdown: bool) -> None:
    """List the safety rules that can be disabled.

    With NAME, explain which failure that rule prevents and show its counter-example.
    """
    if markdown:
        click.echo(rules_document(), nl=False)
    elif name is None:
        click.echo("\n".join(_list_lines()))
    else:
        try:
            click.echo("\n".join(_rule_lines(rule_named(name))))
        except UnknownRule as error:
            click.echo(f"raftkafka rules: {error}", err=True)
            sys.exit(2)


def rules_document() -> str:
    """Returns the reference page of the safety rules. It is generated so that it always matches the code."""
    lines = [
        "# Rules that can be switched off",
        "",
        "<!-- Made by `raftkafka rules --markdown`; a test compares. -->",
        "",
        fill(
            "Each of these rules looks as if it could be left out. `make sim BREAK=name` runs a simulated cluster without one; "
            "`raftkafka rules name` says what it demands, where it comes from, and what went wrong in the smallest run without it; the "
            f"property `{BROKEN_RULES_KEY}=name` breaks it in a real process: never in a cluster that you need.",
            width=140,
        ),
    ]
    for area in Area:
        lines += ["", f"## {area.value.capitalize()}", "", "| rule | without it | what notices |", "| --- | --- | --- |"]
        lines += [f"| {_linked(rule)} | {text.hazard} | {_detected_by(rule)} |" for rule, text in RULE_TEXTS.items() if text.area is area]
    return "\n".join(lines) + "\n"


def _linked(rule: Rule) -> str:
    path = _counterexample(rule)
    return f"[{rule.value}](../raftkafka/simulation/counterexamples/{path.name})" if path.exists() else rule.value


def _detected_by(rule: Rule) -> str:
    """Returns what detects the stored counter-example: an invariant, an anomaly of the checker, or a visible symptom."""
    path = _counterexample(rule)
    if not path.exists():
        return ""
    broken = next(line for line in path.read_text(encoding="utf-8").splitlines() if line.startswith(BREAKS))
    finder, _, finding = broken.removeprefix(BREAKS).partition(": ")[0].partition(" ")
    return f"[{finding}](checker.md)" if finder == "checker" else WITHOUT_INVARIANT.get(finder) or f"[{finder}](invariants.md)"


def _list_lines() -> Iterator[str]:
    longest = max(len(rule.value) for rule in Rule)
    for area in Area:
        yield click.style(area.value, bold=True)
        for rule, text in RULE_TEXTS.items():
            if text.area is area:
                mark = " " if _counterexample(rule).exists() else "*"
                yield f" {mark}{rule.value:<{longest}}  {text.sentence}"
        yield ""
    if any(not _counterexample(rule).exists() for rule in Rule):
        yield "* no counter-example is stored"
    yield f"raftkafka rules NAME tells more; {advised('sim', BREAK='NAME')} runs without it."


def _rule_lines(rule: Rule) -> Iterator[str]:
    text = RULE_TEXTS[rule]
    yield click.style(f"{rule.value} ({text.area.value})", bold=True)
    yield ""
    for title, content in (("Rule", text.sentence), ("Without it", text.hazard), ("Source", text.source)):
        yield f"{title}:"
        yield indent(fill(content, width=WIDTH - 2), "  ")
    path = _counterexample(rule)
    if not path.exists():
        yield ""
        yield "No counter-example is stored. Look for one with"
        yield f"  {advised('sim-many', BREAK=rule.value)}"
        return
    shown = _shown(path)
    yield ""
    yield "The smallest counter-example that is stored:"
    yield ""
    yield indent(path.read_text(encoding="utf-8").rstrip(), "  ")
    yield ""
    yield "Repeat it with"
    yield f"  {advised('sim', PLAN=shown)}"


def _shown(path: Path) -> str:
    """Returns the path relative to the current directory if it is inside it, else unchanged."""
    try:
        return str(path.relative_to(Path.cwd()))
    except ValueError:
        return str(path)


def _counterexample(rule: Rule) -> Path:
    return COUNTEREXAMPLES / f"{rule.value}.txt"
