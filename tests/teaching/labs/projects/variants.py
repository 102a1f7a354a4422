"""Lists the solutions on which the grader is tested: each design, each design with each bug, and each mutant of each design."""

from __future__ import annotations

import functools
import tomllib
from collections.abc import Iterator
from pathlib import Path
from typing import Literal, NamedTuple

from tests.teaching.labs.projects.bugs import BUG_KINDS
from tests.teaching.labs.projects.designs import SNAPSHOT_SOLUTIONS, SOLUTIONS, project_name_of
from tests.teaching.labs.projects.mutants import mutants
from tests.teaching.labs.projects.snapshot_bugs import SNAPSHOT_BUGS

SURVIVORS = Path(__file__).with_name("survivors.toml")
EXPLANATIONS = Path(__file__).with_name("explanations.toml")


class Variant(NamedTuple):
    """`project` is a key of `PROJECTS`. The unchanged design has the name and the kind "correct"."""

    project: str
    design: str
    name: str
    source: str
    kind: Literal["correct", "bug", "mutant"]
    stages: tuple[int, ...] = ()
    """The stages to grade, if they are not the required ones."""


def variants() -> Iterator[Variant]:
    """Yields the designs first, then the bugs, and then the mutants. The designs with snapshots have no mutants."""
    projects = {design: project_name_of(design) for design in SOLUTIONS}
    for design, project in projects.items():
        yield Variant(project, design, "correct", SOLUTIONS[design], "correct")
    for design, source in SNAPSHOT_SOLUTIONS.items():
        yield Variant("raft", design, "correct", source, "correct", stages=(1, 2, 3, 4))
    for bug in SNAPSHOT_BUGS:
        for design in filter(bug.applies_to, SNAPSHOT_SOLUTIONS):
            yield Variant("raft", design, bug.name, bug.source_for(design), "bug", stages=(4,))
    for design, project in projects.items():
        for bug in BUG_KINDS[project]:
            if bug.applies_to(design):
                yield Variant(project, design, bug.name, bug.source_for(design), "bug")
    for design, project in projects.items():
        for name, source in mutants(SOLUTIONS[design]).items():
            yield Variant(project, design, name, source, "mutant")


@functools.cache
def explanations() -> dict[tuple[str, str], list[str]]:
    """Returns the keys of the explanations that are true of a bug, by its project and its name."""
    tables = tomllib.loads(EXPLANATIONS.read_text(encoding="utf-8"))
    return {(project, name): keys for project, table in tables.items() for name, keys in table.items()}


def harmless_reasons() -> dict[tuple[str, str], str]:
    """Returns why a bug or a mutant is still a correct solution, by its design and its name."""
    tables = [*BUG_KINDS.values(), SNAPSHOT_BUGS]
    reasons = {(design, bug.name): reason for bugs in tables for bug in bugs for design, reason in bug.harmless.items()}
    for table in tomllib.loads(SURVIVORS.read_text(encoding="utf-8"))["harmless"]:
        for name, designs in table["mutants"].items():
            reasons |= {(design, name): table["reason"] for design in designs}
    return reasons
