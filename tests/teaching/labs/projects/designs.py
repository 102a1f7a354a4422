"""The correct solutions of the projects, called designs, and the way in which a bug is written as an edit of them.

The designs of a project spell their common lines alike, so that one edit applies to most of them.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from pathlib import Path

import attrs


def _sources_in(folder: Path) -> dict[str, str]:
    return {path.stem: path.read_text(encoding="utf-8") for path in sorted(folder.glob("*.py"))}


SOLUTIONS = _sources_in(Path(__file__).with_name("solutions"))
"""The designs that solve the required stages of a project."""
SNAPSHOT_SOLUTIONS = _sources_in(Path(__file__).with_name("solutions") / "snapshots")
"""Each design of the Raft project, with its own solution of the optional stage 4."""
DESIGNS = SOLUTIONS | SNAPSHOT_SOLUTIONS

Edit = Mapping[str, str]
"""Maps texts of a design, each of which occurs exactly once, to their replacements."""


def project_name_of(design: str) -> str:
    """Returns the name in the design's first line, `# lab: NAME`."""
    return DESIGNS[design].split()[2]


def edited(solution: str, *edits: tuple[str, str]) -> str:
    source = DESIGNS[solution]
    for old, new in edits:
        assert source.count(old) == 1, f"{solution} has {old!r} {source.count(old)} times"
        source = source.replace(old, new)
    return source


@attrs.frozen
class BugKind:
    """A mistake that a student can make in a stage, with one edit for each way in which the designs spell the code.

    It applies to every design of its project, unless it concerns code that `only` some of them have. `harmless` gives the designs that
    are still correct with it, and the reason. `cause` is the key of the explanation that the report must give for the reference solution.
    """

    name: str
    stage: int
    edits: Sequence[Edit]
    cause: str | None = None
    only: Collection[str] | None = None
    harmless: Mapping[str, str] = attrs.field(factory=dict)

    def applies_to(self, design: str) -> bool:
        return self.only is None or design in self.only

    def edit_for(self, design: str) -> Edit:
        """Returns the first edit whose texts are all in the design. Raises `LookupError` if there is none."""
        for edit in self.edits:
            if all(old in DESIGNS[design] for old in edit):
                return edit
        raise LookupError(f"No edit of the bug {self.name!r} fits {design}. Add one, or name the bug's designs in `only`.")

    def source_for(self, design: str) -> str:
        return edited(design, *self.edit_for(design).items())


def bug(name: str, stage: int, *edits: Edit, **details: object) -> BugKind:
    """Returns a `BugKind`. The tables of bugs are shorter with the edits as separate arguments."""
    return BugKind(name, stage, edits, **details)
