"""The bugs, mutants and reasons fit the designs, and the matrix reports what the grader judges wrongly. None of this grades a solution."""

from __future__ import annotations

import ast
from pathlib import Path
from types import SimpleNamespace

import pytest

from raftkafka.base.texts import templates_of
from tests.teaching.labs.projects import matrix
from tests.teaching.labs.projects.bugs import BUG_KINDS
from tests.teaching.labs.projects.designs import DESIGNS, SOLUTIONS, bug, project_name_of
from tests.teaching.labs.projects.mutants import mutants
from tests.teaching.labs.projects.snapshot_bugs import SNAPSHOT_BUGS
from tests.teaching.labs.projects.variants import Variant, explanations, harmless_reasons, variants

FAILURE = SimpleNamespace(stage=2, case="figure-8", finding=SimpleNamespace(key="commit-of-old-term"))
NODE = """
class Node:
    def on_response(self, response):
        if self.is_leader and response.index > 0:
            self.match = max(self.match, response.index)
            self.disk.sync()
            self.disk.sync()
"""


@pytest.mark.parametrize("project", BUG_KINDS)
def test_every_bug_fits_its_designs_and_has_no_unused_edit(project: str) -> None:
    designs = [design for design in SOLUTIONS if project_name_of(design) == project]
    assert len(designs) >= 5
    for kind in BUG_KINDS[project]:
        used = [kind.edit_for(design) for design in designs if kind.applies_to(design)]
        assert [edit for edit in kind.edits if edit not in used] == [], kind.name
        assert set(kind.only or ()) <= set(designs), kind.name


def test_every_bug_has_explanations_that_exist() -> None:
    tables = [*BUG_KINDS.items(), ("raft", SNAPSHOT_BUGS)]
    assert explanations().keys() == {(project, kind.name) for project, kinds in tables for kind in kinds}
    keys = {key for keys in explanations().values() for key in keys} - {"error"}
    assert [key for key in keys if not templates_of(key if "." in key else f"projects.{key}")] == []


def test_bug_that_fits_no_line_of_a_design_is_an_error() -> None:
    with pytest.raises(LookupError, match="fits raft"):
        bug("forgets", 1, {"no such line": ""}).source_for("raft")


@pytest.mark.slow
def test_every_variant_is_a_changed_design_and_every_reason_names_one() -> None:
    found = list(variants())
    names = {(variant.design, variant.name) for variant in found}
    assert len(names) == len(found)
    assert harmless_reasons().keys() - names == set()
    for variant in found:
        assert (variant.source == DESIGNS[variant.design]) == (variant.kind == "correct"), variant.name
        if variant.kind == "bug":
            ast.parse(variant.source, f"{variant.design}: {variant.name}")


def test_mutant_is_named_by_its_function_and_its_change() -> None:
    found = mutants(NODE)
    assert list(found) == [
        "on_response: self.is_leader and response.index > 0 -> response.index > 0",
        "on_response: self.is_leader and response.index > 0 -> self.is_leader",
        "on_response: response.index > 0 -> response.index >= 0",
        "on_response: max(self.match, response.index) -> self.match",
        "on_response: max(self.match, response.index) -> response.index",
        "on_response: delete self.disk.sync()",
        "on_response: delete self.disk.sync() #2",
    ]
    assert found["on_response: delete self.disk.sync() #2"] == NODE.removesuffix("self.disk.sync()\n") + "pass\n"
    assert list(mutants(f"import random\n\n{NODE}")) == list(found)


def use_variant(monkeypatch: pytest.MonkeyPatch, *, kind: str, reason_for: str | None, failure: object) -> None:
    """Makes the matrix consist of one variant with the name "one", for which the grader finds this failure."""
    monkeypatch.setattr(matrix, "variants", lambda: [Variant("raft", "raft", "one", "", kind)])
    monkeypatch.setattr(matrix, "harmless_reasons", lambda: {("raft", reason_for): "It only costs time."} if reason_for else {})
    monkeypatch.setattr(matrix, "explanations", lambda: {("raft", "one"): [FAILURE.finding.key]})
    monkeypatch.setattr(matrix, "first_failure", lambda project, source, stages: failure)


@pytest.mark.parametrize(
    ("kind", "reason_for", "failure", "word", "exit_code"),
    [
        ("correct", None, None, "passed", 0),
        ("correct", None, FAILURE, "REJECTED", 1),
        ("bug", None, FAILURE, "[stage 2, figure-8, commit-of-old-term]", 0),
        ("bug", None, SimpleNamespace(stage=2, case="figure-8", finding=SimpleNamespace(key="no-votes")), "MISLED", 1),
        ("mutant", None, None, "SURVIVED", 1),
        ("mutant", "one", None, "passed", 0),
        ("mutant", "one", FAILURE, "REJECTED", 1),
        ("mutant", "another", FAILURE, "UNKNOWN", 1),
    ],
)
def test_matrix_fails_unless_the_grader_and_the_reasons_agree(
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
    kind: str,
    reason_for: str | None,
    failure: object,
    word: str,
    exit_code: int,
) -> None:
    use_variant(monkeypatch, kind=kind, reason_for=reason_for, failure=failure)
    assert matrix.main(["--jobs", "1"]) == exit_code
    assert word in capsys.readouterr().out


def test_matrix_resumes_from_its_results_file(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    arguments = ["--jobs", "1", "--results", str(tmp_path / "results.jsonl")]
    use_variant(monkeypatch, kind="bug", reason_for=None, failure=FAILURE)
    assert matrix.main(arguments) == 0
    use_variant(monkeypatch, kind="bug", reason_for=None, failure=None)
    assert matrix.main(arguments) == 0
    assert matrix.main(["--jobs", "1"]) == 1
