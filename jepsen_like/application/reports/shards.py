"""`raftkafka chaos-merge`: finds the reports of shards, checks that they belong together, and merges those of each seed."""

from __future__ import annotations

import json
import os
import shutil
from collections.abc import Iterator, Sequence
from itertools import pairwise
from pathlib import Path
from typing import NamedTuple
from xml.etree import ElementTree

from jepsen_like.application.observations import grouped
from jepsen_like.application.reports.merged_files import write_merged_reports
from jepsen_like.application.reports.merging import Json, merged
from jepsen_like.application.selection import Shard, parse_shard
from jepsen_like.chaos.options import InvalidOptions, Options
from jepsen_like.chaos.steps import report_directory

_SHARED_FACTS = ("system", "command", "cluster", "input", "output", "selection")
_DAMAGE = (OSError, ValueError, LookupError, TypeError, AttributeError, ElementTree.ParseError)
"""What reading a file raises if it is not as a run has written it."""


class _ShardReport(NamedTuple):
    part: Shard
    folder: Path
    data: Json


def merge_shards(paths: Sequence[Path], output: Path) -> list[tuple[Json, Path]]:
    """Returns the merged report of each seed, with its new directory, which has a copy of each shard. Raises `InvalidOptions`."""
    folders = dict.fromkeys(folder.resolve() for path in paths for folder in _report_folders(path))
    shards = [shard for folder in folders if (shard := _read(folder)) is not None]
    if not shards:
        raise InvalidOptions(f"there is no report of a run with --shard in {' or '.join(map(str, paths))}.")
    if inside := [shard.folder for shard in shards if output.resolve().is_relative_to(shard.folder)]:
        raise InvalidOptions(f"--output is inside the report {inside[0]}. Choose another directory.")
    try:
        shards.sort(key=lambda shard: (shard.data["seed"], shard.part))
        by_seed = grouped(shards, lambda shard: shard.data["seed"]).values()
        for of_seed in by_seed:
            _require_one_run(of_seed)
        return [_merge(of_seed, output) for of_seed in by_seed]
    except _DAMAGE as error:
        raise InvalidOptions(f"the reports cannot be merged ({error!r}). Each shard needs its whole folder, unchanged.") from None


def _report_folders(path: Path) -> Iterator[Path]:
    """Yields the outermost folders with a report. Those within them belong to jobs, to tries, or to an earlier merge."""
    for folder, subfolders, files in os.walk(path if path.is_dir() else path.parent):
        if "report.json" in files:
            subfolders.clear()
            yield Path(folder)


def _read(folder: Path) -> _ShardReport | None:
    """Returns None for the report of a whole run."""
    try:
        data = json.loads((folder / "report.json").read_bytes())
        return _ShardReport(parse_shard(data["shard"]), folder, data) if data.get("shard") else None
    except _DAMAGE as error:
        raise InvalidOptions(f"{folder / 'report.json'} cannot be read: {error}") from None


def _require_one_run(shards: Sequence[_ShardReport]) -> None:
    for earlier, later in pairwise(shards):
        both = f"{earlier.folder} and {later.folder}"
        if earlier.part == later.part:
            raise InvalidOptions(f"{both} are both shard {later.part} of seed {later.data['seed']}. Name only the reports of one run.")
        if earlier.part.total != later.part.total:
            raise InvalidOptions(f"{both} are the shards {earlier.part} and {later.part}, which belong to different runs.")
        for fact in _SHARED_FACTS:
            if earlier.data["run"].get(fact) != later.data["run"].get(fact):
                raise InvalidOptions(f"{both} belong to different runs, because they differ in their {fact}.")


def _merge(shards: Sequence[_ShardReport], output: Path) -> tuple[Json, Path]:
    total = shards[0].part.total
    missing = sorted(set(range(1, total + 1)) - {shard.part.number for shard in shards})
    directory = report_directory(Options(directory=output))
    try:
        parts = {}
        for shard in shards:
            name = f"shard-{shard.part.number}"
            shutil.copytree(shard.folder, directory / name, symlinks=True)
            parts[name] = shard.data
        data = merged(parts, directory=directory, doubts=[f"The report of shard {number}/{total} is missing." for number in missing])
        data["run"] = {**data["run"], "repeat": _without_last(f" --shard {shards[0].part}", data["run"]["repeat"])}
        write_merged_reports(data, directory)
    except _DAMAGE:
        shutil.rmtree(directory)  # It is new, and has only copies.
        raise
    return data, directory


def _without_last(option: str, command: str) -> str:
    before, _, after = command.rpartition(option)
    return before + after
