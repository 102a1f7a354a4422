"""Turns the measurements of coverage.py into text: what was never reached in each function, then the totals of each package."""

from __future__ import annotations

import json
import textwrap
from collections.abc import Iterator, Mapping, Sequence
from itertools import groupby
from pathlib import Path
from typing import Any

import attrs
import coverage

WIDTH = 100


@attrs.frozen(kw_only=True)
class FileCoverage:
    """One source file. `path` starts with its package, and `gaps` lists the unreached code by function."""

    path: str
    statements: int
    reached_statements: int
    branches: int
    reached_branches: int
    gaps: Mapping[str, str]


def read_coverage(measured: coverage.Coverage, *, root: Path, scratch_file: Path) -> list[FileCoverage]:
    """Returns the measured files, sorted by their paths relative to `root`."""
    measured.json_report(outfile=str(scratch_file))
    files = [
        FileCoverage(
            path=Path(path).resolve().relative_to(root.resolve()).as_posix(),
            statements=file["summary"]["num_statements"],
            reached_statements=file["summary"]["covered_lines"],
            branches=file["summary"]["num_branches"],
            reached_branches=file["summary"]["covered_branches"],
            gaps={name or "(module)": gaps for name, function in file["functions"].items() if (gaps := _gaps(function))},
        )
        for path, file in json.loads(scratch_file.read_text(encoding="utf-8"))["files"].items()
    ]
    return sorted(files, key=lambda file: file.path)


def report_lines(files: Sequence[FileCoverage], packages: Sequence[str]) -> Iterator[str]:
    """Yields the lines of the report. The totals come last, so that they stay visible in a terminal."""
    yield "Never reached (12-15: these lines; 20->24: the branch from line 20 to line 24):"
    for file in files:
        if file.gaps:
            statements = f"{file.reached_statements}/{file.statements}"
            branches = f"{file.reached_branches}/{file.branches}"
            yield f"\n{file.path}: {statements} statements, {branches} branches reached"
            for function, gaps in file.gaps.items():
                yield from textwrap.wrap(
                    f"{function}: {gaps}", WIDTH, initial_indent="  ", subsequent_indent="      ", break_on_hyphens=False
                )
    yield f"\n{'package':<12} {'statements':>22} {'branches':>22}"
    for package in packages:
        yield _totals(package, [file for file in files if file.path.startswith(f"{package}/")])
    yield _totals("total", files)


def _gaps(function: Mapping[str, Any]) -> str:
    """Lists the unreached lines and branches of a function. A branch from or to an unreached line is omitted as redundant."""
    missing = set(function["missing_lines"])
    if missing and not function["executed_lines"]:
        return f"never called (line {min(missing)})"
    gaps: list[tuple[int, str]] = []
    for is_missing, group in groupby(sorted({*missing, *function["executed_lines"]}), key=missing.__contains__):
        lines = list(group)
        if is_missing:
            gaps.append((lines[0], f"{lines[0]}-{lines[-1]}" if len(lines) > 1 else str(lines[0])))
    for source, target in function["missing_branches"]:
        if source not in missing and target not in missing:
            gaps.append((source, f"{source}->{target if target > 0 else 'exit'}"))
    return ", ".join(text for _, text in sorted(gaps))


def _totals(name: str, files: Sequence[FileCoverage]) -> str:
    statements = _share(sum(file.reached_statements for file in files), of=sum(file.statements for file in files))
    branches = _share(sum(file.reached_branches for file in files), of=sum(file.branches for file in files))
    return f"{name:<12} {statements:>22} {branches:>22}"


def _share(reached: int, *, of: int) -> str:
    return f"{reached}/{of} {100 * reached / of if of else 100:5.1f} %"
