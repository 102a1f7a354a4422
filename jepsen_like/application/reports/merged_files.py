"""Writes the reports of several jobs or shards. They have the result, the findings and the trials, and refer to the parts for the rest."""

from __future__ import annotations

import json
from collections.abc import Iterator
from pathlib import Path
from xml.etree import ElementTree

from jepsen_like.application.reports.ci_reports import TRIALS_SUITE, junit_text, trial_from_json
from jepsen_like.application.reports.coverage_tables import coverage_from_json, coverage_html, coverage_text
from jepsen_like.application.reports.merging import Json, alike_findings, errors_of, label_of, title_of, trials_of
from jepsen_like.application.reports.summary import Screen
from jepsen_like.application.reports.text_report import WIDTH, labelled_lines
from jepsen_like.application.trial_results import TrialOutcome, own_trials, totals_text
from jepsen_like.application.verdict import Result
from jepsen_like.html_page import banner, escaped, file_links, html_table, labelled, page, preformatted
from raftkafka.base.atomic_files import write_atomically
from raftkafka.base.printable import printable
from raftkafka.base.tables import table


def write_merged_reports(data: Json, directory: Path) -> None:
    """Writes the same five files as a single run. The directory must have the folder of each part."""
    texts = {
        "report.txt": _text(data),
        "report.html": _page(data),
        "report.json": json.dumps(data, indent=2) + "\n",
        "junit.xml": _junit(data, directory),
        "summary.md": merged_screen(data).markdown(),
    }
    for name, text in texts.items():
        write_atomically(directory / name, text)


def merged_screen(data: Json) -> Screen:
    errors = errors_of(data)
    next_steps = ["To repeat the run:", f"  {data['run']['repeat']}"] if data["exit_code"] else []
    if errors:
        next_steps = ["To run the short plan of this error:", f"  {errors[0]['short_plan']['command']}"]
    setup_log = None
    if problem := data["setup_problem"]:
        setup_log = [f"The end of {problem['part']}/{problem['log']}:", *(f"  {line}" for line in problem["log_tail"])]
    return Screen(
        result=Result(data["result"]),
        seed=data["seed"],
        command=data["run"]["repeat"],
        verdict_lines=list(_verdict_lines(data)),
        error_heading=_heading(errors[0]) if errors else "",
        error_details=_details(errors[0]) if errors else (),
        setup_log=setup_log,
        coverage=_coverage(data),
        next_steps=next_steps,
    )


def _verdict_lines(data: Json) -> Iterator[str]:
    yield f"{data['result'].upper()}. {data['reason']}"
    if trials := own_trials(trials_of(data)):
        yield f"  {totals_text(trials)}"
    for first, *others in alike_findings(data):
        other_parts = dict.fromkeys(finding["part"] for finding in others)
        more = f", and more in {', '.join(other_parts)}" if others else ""
        yield f"  {label_of(first):<9}{first['client_id'] or 'application'}: {first['summary']} (in {first['part']}{more})"
    for doubt in data["doubts"]:
        yield f"  {doubt}"


def _heading(finding: Json) -> str:
    return f"{label_of(finding).upper()} {title_of(finding)}: {finding['summary']} (in {finding['part']})"


def _details(finding: Json) -> list[tuple[str, str]]:
    split_lines = (line.partition(": ") for line in finding["explanation"].split("\n"))
    return [(label, text) for label, _, text in split_lines]


def _coverage(data: Json) -> list[tuple[str, str]]:
    fields = {"Not tested": "not_tested", "Tested": "tested", "Shortcut": "shortcuts"}
    return [(label, text) for label, field in fields.items() for text in data[field]]


def _trial_rows(data: Json) -> list[tuple[str, str, str]]:
    rows = [("trial", "cluster", "result")]
    for entry in data["trials"]:
        trial = trial_from_json(entry)
        if trial.outcome is not TrialOutcome.ELSEWHERE:
            rows.append((trial.name, "" if trial.began_s is None else entry["part"], trial.text))
    return rows


def _text(data: Json) -> str:
    lines = ["Parts", *(f"  {part['part']}/report.txt: {part['result']}. {part['reason']}" for part in data["parts"])]
    for alike in alike_findings(data):
        lines += _finding_lines(alike)
    lines += ["", "Trials", *table(_trial_rows(data), indent=2).split("\n")]
    lines += coverage_text(coverage_from_json(data["coverage"]), WIDTH)
    lines += ["", "Coverage", *labelled_lines(_coverage(data), indent=2)]
    lines += ["", f"Repeat it with: {data['run']['repeat']}", "", *_verdict_lines(data)]
    return "".join(f"{printable(line)}\n" for line in lines)


def _finding_lines(alike: list[Json]) -> Iterator[str]:
    """Yields the explanation of the first of some alike findings, and of each one that fails the run. Any other one gets a line."""
    for finding in alike:
        plan = finding["short_plan"]
        if plan or finding is alike[0]:
            yield from ("", f"  {_heading(finding)}")
            yield from labelled_lines(_details(finding), indent=4)
        else:
            summaries = "; ".join(f"{each['client_id'] or 'application'}: {each['summary']}" for each in (finding, *finding["related"]))
            text = f"{finding['part']}, {summaries}"
            yield from labelled_lines([("Also in", text)], indent=4)
        if plan:
            yield f"    Short plan   {plan['command']}"


def _page(data: Json) -> str:
    result = data["result"]
    blocks = [
        f"<h1>Chaos test of an application</h1><p class=quiet>{escaped(data['run']['system'])}</p>",
        banner(result, result.capitalize(), data["reason"]),
        *(f"<p>{escaped(doubt)}</p>" for doubt in data["doubts"]),
        *(_finding_block(alike) for alike in alike_findings(data)),
        "<h2>Trials</h2>" + html_table(_trial_rows(data)),
        "<h2>Parts</h2>" + labelled((part["part"], f"{part['result'].capitalize()}. {part['reason']}") for part in data["parts"]),
        file_links(f"{part['part']}/report.html" for part in data["parts"]),
        "<h2>Coverage</h2>" + labelled(_coverage(data)) + coverage_html(coverage_from_json(data["coverage"])),
        "<h2>Repeat this run</h2>" + preformatted([data["run"]["repeat"]]),
    ]
    return page(f"Chaos test: {result}", blocks)


def _finding_block(alike: list[Json]) -> str:
    """Returns the first of some equal findings, with a link to each cluster that had one."""
    first = alike[0]
    blocks = [f"<h3>{escaped(_heading(first))}</h3>", labelled(_details(first))]
    if plan := first["short_plan"]:
        blocks += ["<p>This command runs its short plan:</p>", preformatted([plan["command"]])]
    blocks.append(file_links(dict.fromkeys(f"{finding['part']}/report.html" for finding in alike)))
    return f'<div class="finding {escaped(label_of(first))}">{"".join(blocks)}</div>'


def _junit(data: Json, directory: Path) -> str:
    """Returns the suites of all parts, with one suite of trials in place of theirs."""
    root = ElementTree.Element("testsuites", name="raftkafka chaos")
    for part in data["parts"]:
        for suite in ElementTree.parse(directory / part["part"] / "junit.xml").getroot():
            if suite.get("name") != TRIALS_SUITE:
                suite.set("name", f"{part['part']}: {suite.get('name')}")
                root.append(suite)
    if data["result"] == Result.UNKNOWN.value:
        suite = ElementTree.SubElement(root, "testsuite", name="all parts")
        case = ElementTree.SubElement(suite, "testcase", classname="all parts", name=f"complete (seed {data['seed']})")
        ElementTree.SubElement(case, "error", type="unknown", message=printable(data["reason"]))
    return junit_text(root, own_trials(trials_of(data)), seed=data["seed"])
