"""Merges the `report.json` of several jobs or shards, called *parts*, into one with the same fields.

Invariant: the merged result is never better than that of any part.
"""

from __future__ import annotations

import posixpath
import shlex
from collections.abc import Hashable, Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any

import attrs

from jepsen_like.application.findings import counts_text
from jepsen_like.application.kinds import BACKLOG_TITLE, Severity
from jepsen_like.application.observations import grouped
from jepsen_like.application.reports.ci_reports import trial_from_json, trial_json
from jepsen_like.application.reports.coverage_tables import coverage_from_json, coverage_json
from jepsen_like.application.trial_results import TrialOutcome, TrialResult, doubts_about, untested_trial_texts
from jepsen_like.application.verdict import Result, under_faults_text, with_long_stall, worst_of

Json = dict[str, Any]
_CONCATENATED = ("trials", "faults", "lag", "findings")


def merged(parts: Mapping[str, Json], *, directory: Path, shard: str | None = None, doubts: Sequence[str] = ()) -> Json:
    """Returns the merged report. The key of a part is the name of its folder in `directory`, and `doubts` names the missing parts.

    If the parts are the jobs of one `shard`, the trials of the other shards are not missing.
    """
    data: Json = dict(next(iter(parts.values())), shard=shard)
    for field in _CONCATENATED:
        data[field] = [_in_part(name, entry) for name, part in parts.items() for entry in part[field]]
    data["findings"] = [_with_moved_plan(finding, directory) for finding in data["findings"]]
    data["clients"] = {f"{key} ({name})": _in_part(name, client) for name, part in parts.items() for key, client in part["clients"].items()}
    data["parts"] = [{"part": name, "result": part["result"], "reason": part["reason"]} for name, part in parts.items()]
    problems = (_in_part(name, part["setup_problem"]) for name, part in parts.items() if part["setup_problem"])
    data["setup_problem"] = next(problems, None)

    all_doubts = [*doubts, *_doubts_of(parts)]
    data["trials"] = [_deciding_entry(entries) for entries in grouped(data["trials"], lambda entry: entry["name"]).values()]
    if shard is None:
        all_doubts += _coverage_doubts(data)
        data["trials"] = [_as_untested_if_elsewhere(entry) for entry in data["trials"]]

    # The reports of earlier versions lack these two fields.
    data["coverage"] = coverage_json(coverage_from_json(entry for part in parts.values() for entry in part.get("coverage", ())))
    data["longest_stall_s"] = max(part.get("longest_stall_s", 0.0) for part in parts.values())
    data["tested"] = [f"{name}: {text}" for name, part in parts.items() for text in part["tested"]]
    data["not_tested"] = [*untested_trial_texts(trials_of(data)), *_untested_by_all(parts.values())]
    data["shortcuts"] = list(dict.fromkeys(text for part in parts.values() for text in part["shortcuts"]))

    result = worst_of([Result.UNKNOWN if all_doubts else Result.PASSED, *(Result(part["result"]) for part in parts.values())])
    data["result"] = result.value
    data["exit_code"] = result.exit_code
    data["reason"] = all_doubts.pop(0) if result is Result.UNKNOWN else with_long_stall(_counts_text(data), data["longest_stall_s"])
    data["doubts"] = all_doubts
    return data


def trials_of(data: Json) -> list[TrialResult]:
    return [trial_from_json(entry) for entry in data["trials"]]


def errors_of(data: Json) -> list[Json]:
    """Returns the findings that fail the run, in the order of `Verdict.errors`. Only those have a short plan."""
    return sorted((finding for finding in data["findings"] if finding["short_plan"]), key=lambda finding: finding["backlog"])


def title_of(finding: Json) -> str:
    return BACKLOG_TITLE if finding["backlog"] else str(finding["kind"])


def label_of(finding: Json) -> str:
    return "allowed" if finding["allowed"] else str(finding["severity"])


def alike_findings(data: Json) -> list[list[Json]]:
    """Groups the findings that several parts have in common, with the errors first."""
    in_order = sorted(data["findings"], key=lambda finding: not finding["short_plan"])
    return list(grouped(in_order, _likeness).values())


def _likeness(finding: Json) -> Hashable:
    """Returns what alike findings share. As in the report of one cluster, all clients share a warning."""
    client_id = finding["client_id"] if finding["severity"] == Severity.ERROR.value else None
    return label_of(finding), title_of(finding), finding["cause"], client_id


def _in_part(name: str, entry: Json) -> Json:
    """Adds the folder of the cluster that an entry comes from. The entry of a shard may already name one of its jobs."""
    return {**entry, "part": posixpath.join(name, entry["part"]) if "part" in entry else name}


def _with_moved_plan(finding: Json, directory: Path) -> Json:
    plan = finding["short_plan"]
    if not plan or not plan["file"]:
        return finding
    file = posixpath.join(finding["part"], posixpath.basename(plan["file"]))
    command, option, _ = plan["command"].rpartition(" --plan ")
    return {**finding, "short_plan": {**plan, "file": file, "command": command + option + shlex.quote(str(directory / file))}}


def _deciding_entry(entries: Sequence[Json]) -> Json:
    """Returns the entry of the part that has run a trial. A part that has ended early also lists the trials of the others."""
    ranks = [outcome.value for outcome in TrialOutcome]
    return min(entries, key=lambda entry: (ranks.index(entry["result"]), entry["at_s"] is None))


def _as_untested_if_elsewhere(entry: Json) -> Json:
    trial = trial_from_json(entry)
    if trial.outcome is not TrialOutcome.ELSEWHERE:
        return entry
    return entry | trial_json(attrs.evolve(trial, outcome=TrialOutcome.NOT_TESTED, reason="no shard or job has reported a result"))


def _doubts_of(parts: Mapping[str, Json]) -> list[str]:
    """Returns each doubt of the parts once, with the names of the parts that have it."""
    names_by_text: dict[str, list[str]] = {}
    for name, part in parts.items():
        reasons = [part["reason"]] if part["result"] == Result.UNKNOWN.value else []
        for text in [*reasons, *part["doubts"]]:
            names_by_text.setdefault(text, []).append(name)
    return [f"{', '.join(names)}: {text}" for text, names in names_by_text.items()]


def _coverage_doubts(data: Json) -> list[str]:
    """Returns what the parts together had to test, although no single one of them had to."""
    doubts = []
    if missed := [trial.name for trial in trials_of(data) if trial.is_essential and trial.outcome is TrialOutcome.ELSEWHERE]:
        doubts.append(f"No shard or job has a result for these essential trials: {', '.join(missed)}.")
    if not any(fault["tested_clients"] for fault in data["faults"]):
        doubts.append("No client worked through a fault that affected it, and so none was tested.")
    return doubts + doubts_about(trials_of(data))


def _untested_by_all(parts: Iterable[Json]) -> list[str]:
    """Returns the sentences that every part has, apart from those about trials. Another part may have tested what one part has not."""
    first, *others = parts
    about_trials = untested_trial_texts(trials_of(first))
    return [text for text in first["not_tested"] if text not in about_trials and all(text in other["not_tested"] for other in others)]


def _counts_text(data: Json) -> str:
    labels = [label_of(alike[0]) for alike in alike_findings(data)]
    tested_count = sum(bool(fault["tested_clients"]) for fault in data["faults"])
    return f"{counts_text(labels)}{under_faults_text(tested_count)}."
