"""Checks that the source uses exactly the messages that the catalogues define."""

from __future__ import annotations

import functools
import re
from pathlib import Path

import pytest

import raftkafka
from raftkafka.base.errors import ErrorCode
from raftkafka.base.rules import Rule
from raftkafka.base.texts import FOLDER, catalogue
from raftkafka.faults.kinds import KINDS, Runtime, kinds_of
from raftkafka.raft import state
from raftkafka.simulation.invariants.registry import INVARIANTS
from raftkafka.trace.phrases import REPEATED

pytestmark = pytest.mark.slow

PACKAGE = Path(raftkafka.__file__).parent
SCRIPTS = {"viewer": ("trace/viewer", "teaching/site/pages"), "console": ("console/pages",)}
"""The folders whose scripts use each catalogue."""
COMPLETE = ("rules", "invariants", "faults", "errors", "anomalies")
"""The catalogues with a test of their own, because the code defines their keys."""
COMPUTED = {
    "balance": r"(?:heading|state|move)\.(.+)",
    "events": r"(?:named\.|outcome\.|fault-)(.+)",
    "labs": r"(fault-plan-title)|(?:raft|partition|fault|name|damage)-(.+)|(safety|progress)-(?:holds|fails)|(.+)",
    "nodes": r"[\w-]+\.(.+)",
    "plan": r"(.+)",
    "projects": r"(?:case|fault|verdict)-(.+)|(raft|kafka-replication)-(?:title|stage-\d)|(.+)",
    "snapshots": r"(?:case-)?(.+)",
    "terminal": r"(?:role-)?(.+)",
    "violations": r"named\.(.+)",
}
"""The keys that the code builds from a word, which must then occur in the source."""


@functools.cache
def source(*folders: str, suffixes: tuple[str, ...] = (".py",)) -> str:
    paths = [path for folder in folders for path in (PACKAGE / folder).rglob("*") if path.suffix in suffixes and "uplot" not in path.parts]
    return "\n".join(path.read_text(encoding="utf-8") for path in paths)


@functools.cache
def words() -> set[str]:
    """Returns the short strings of the source, and the words that it builds from parts."""
    votes = {f"{each}-{outcome}" for each in ("vote", "pre-vote") for outcome in ("granted", "rejected")}
    roles = {name.lower() for name in dir(state)}
    return {*re.findall(r"""(?=["']([\w.-]+)["'])""", source(".", "../jepsen_like")), *votes, *roles}


@pytest.mark.parametrize("name", sorted({path.stem for path in FOLDER.glob("*.toml")} - {*SCRIPTS, *COMPLETE}))
def test_python_uses_exactly_the_defined_messages(name: str) -> None:
    lines = "\n".join(re.findall(r"\b(?:phrase|named|say)\(\s*.*|message_id = .*", source(".")))
    assert set(re.findall(rf"""["']{name}\.([\w.-]+)["']""", lines)) - catalogue(name).keys() == set()
    computed = [re.fullmatch(COMPUTED.get(name, "()"), key) or key for key in catalogue(name) if f"{name}.{key}" not in words()]
    assert [each for each in computed if isinstance(each, str) or words().isdisjoint(each.groups())] == []


@pytest.mark.parametrize("name", SCRIPTS)
def test_scripts_use_exactly_the_defined_messages(name: str) -> None:
    program, keys = source(*SCRIPTS[name], suffixes=(".js", ".html")), catalogue(name).keys()
    calls = re.findall(r"""\bt\((?:[\w.]+ \? "([\w.-]+)" : )?"([\w.-]+)"|data-(?:text|title)="([\w.]+)\"""", program)
    assert {key for call in calls for key in call if key} - keys == set()
    used = set(re.findall(r'(?="([\w.-]+)")', program))
    for template in re.findall(r"\bt\(`([^`]+)`", program):
        pattern = ".+".join(map(re.escape, re.split(r"\$\{.*?\}", template)))
        matching = {key for key in keys if re.fullmatch(pattern, key)}
        assert matching, template
        used |= matching
    assert keys - used == set()


def test_safety_rules_invariants_and_faults_are_translated() -> None:
    assert catalogue("rules").keys() == {f"{rule.value}.{part}" for rule in Rule for part in ("sentence", "hazard")}
    assert catalogue("invariants").keys() == INVARIANTS.keys()
    assert kinds_of(Runtime.SIMULATOR).keys() <= catalogue("faults").keys() <= KINDS.keys()
    assert catalogue("errors").keys() <= ErrorCode.__members__.keys()


def test_documented_anomalies_are_translated() -> None:
    table = (PACKAGE.parent / "docs/chaos/checker.md").read_text(encoding="utf-8").partition("| kind | meaning |\n")[2].partition("\n\n")[0]
    kinds = {kind for row in table.splitlines()[1:] for kind in row.split("|")[1].strip().split(", ")}
    assert catalogue("anomalies").keys() == kinds | {f"{cycle}-{edge}" for cycle in ("G0", "G1c") for edge in ("process", "realtime")}


def test_node_events_are_translated() -> None:
    kinds = set(re.findall(r'\bobserved?\(\s*"([a-z-]+)"', source(".")))
    assert {"log-tail-truncated", "group-stable"} <= kinds
    assert kinds - {key.partition(".")[2] for key in catalogue("nodes")} == set(REPEATED)
