"""A failing run of each project opens in the viewer, with the student's logs and output."""

from __future__ import annotations

from pathlib import Path

import pytest

from raftkafka.teaching.labs.grader import check
from raftkafka.teaching.labs.projects.catalog import PROJECTS
from raftkafka.trace.page import page
from tests.labs.projects.bugs import BUGS
from tests.trace.browser import expect, opened

pytestmark = [pytest.mark.slow, pytest.mark.browser]


@pytest.mark.parametrize(
    ("project", "bug", "cause"),
    [
        ("raft", "raft: commits an entry of an earlier term", "figure 8"),
        ("kafka-replication", "kafka: truncates to the high watermark", "KIP-101"),
    ],
)
def test_failing_run_opens_in_the_viewer(project: str, bug: str, cause: str, tmp_path: Path) -> None:
    source = BUGS[bug].source.replace("        self.env = env\n", "        self.env = env\n        print('<i>hello</i>')\n")
    report = check(PROJECTS[project], source, seeds=0, stages=[BUGS[bug].stage])
    path = tmp_path / "failure.html"
    path.write_text(page("failure", report.trace), encoding="utf-8")
    with opened(path.as_uri()) as shown:
        expect(shown.locator("#caption")).to_contain_text(cause)
        expect(shown.locator(".card.highlighted")).to_have_count(1)
        expect(shown.locator("#tabs button")).to_have_count(2)
        expect(shown.locator("#picture")).not_to_contain_text("Controller")
        assert shown.locator(".log .record").count() > 3
        shown.evaluate("for (let at = 0; at < model.end; at += 20000) { goTo(at); drawPicture(); }")
        shown.evaluate("goTo(0)")
        expect(shown.locator("#events")).to_contain_text("print: <i>hello</i>")
        shown.locator("[data-view=timeline]").click()
        expect(shown.locator("#diagram")).to_be_visible()
