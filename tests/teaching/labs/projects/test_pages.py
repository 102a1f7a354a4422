"""A run of each project opens in the viewer, with the student's logs, output and attributes, and the causes of a failure."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from raftkafka.teaching.labs.grader import check
from raftkafka.teaching.labs.projects.catalog import PROJECTS
from raftkafka.trace.page import page
from tests.teaching.labs.projects.bugs import BUGS, SOLUTIONS
from tests.teaching.labs.projects.test_causes import played, with_attributes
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
        shown.evaluate("showMoment(); document.body.style.display = 'none'")  # The lab page loads the viewer in a hidden tab.
        assert "NaN" not in shown.evaluate("drawPicture(); element('arrows').innerHTML")
        shown.evaluate("document.body.style.display = ''; goTo(0)")
        expect(shown.locator("#events")).to_contain_text("print: <i>hello</i>")
        shown.locator("[data-view=timeline]").click()
        expect(shown.locator("#diagram")).to_be_visible()


def test_student_follows_a_failure_through_causes_steps_and_attributes(tmp_path: Path) -> None:
    source = with_attributes(BUGS["raft: counts the responses of an old term"].source, "self.note = '</script><i>hello</i>'")
    path = tmp_path / "failure.html"
    path.write_text(page("failure", played(source, "late-responses").trace), encoding="utf-8")
    with opened(path.as_uri()) as shown:
        step, changed = shown.locator("#step-text"), shown.locator("#attributes .changed")
        expect(step).to_contain_text("failing step")
        expect(shown.locator("[data-name=note] [data-node=n2]")).to_have_text("'</script><i>hello</i>'")
        expect(shown.locator("[data-name=match_index] [data-node=n1] .changed")).to_have_count(1)
        expect(shown.locator("#why-list .cause.late").last).to_contain_text("AppendEntriesResponse(term=1")

        failing_number = shown.locator("#step-number").inner_text()
        shown.keyboard.press("[")  # The late responses arrive at the same time, so the cursor alone cannot tell them apart.
        expect(shown.locator("#step-number")).not_to_have_text(failing_number)
        shown.locator("#step-next").click()
        expect(shown.locator("#step-number")).to_have_text(failing_number)

        shown.locator("[data-name=role] [data-node=n1] button").click()
        expect(changed.filter(has_text="'leader'")).to_have_text("'candidate' → 'leader'")
        expect(shown.locator("#why-list .cause.now")).to_contain_text("RequestVoteResponse")
        shown.locator("#step-why").click()
        expect(shown.locator("#why-list .cause")).to_contain_text(["handles the timer 'election'", "RequestVote(", "RequestVoteResponse("])
        shown.locator("#why-list .cause").first.click()
        expect(step).to_contain_text("n1 handles the timer 'election'")


def test_passing_run_and_run_without_steps_open_in_the_viewer(tmp_path: Path) -> None:
    passing, broken = tmp_path / "passing.html", tmp_path / "broken.html"
    passing.write_text(page("run", played(SOLUTIONS["raft"], "first-election").trace), encoding="utf-8")
    broken.write_text(page("run", played("# lab: raft\n1 / 0\n", "first-election").trace), encoding="utf-8")
    with opened(passing.as_uri()) as shown:
        expect(shown.locator("#summary")).to_contain_text("This run passed all checks")
        expect(shown.locator("#why")).to_be_hidden()
        shown.keyboard.press("End")
        expect(shown.locator("[data-name=role]")).to_contain_text("'leader'")
        shown.goto(broken.as_uri())
        expect(shown.locator("#why-list")).to_contain_text("ZeroDivisionError")
        shown.keyboard.press("]")
        expect(shown.locator("#step-number")).to_have_text("Step 0 of 0")


def test_korean_picture_has_the_words_of_the_handout(tmp_path: Path) -> None:
    path = tmp_path / "run.html"
    path.write_text(page("run", played(SOLUTIONS["raft"], "many-commands").trace), encoding="utf-8")
    with opened(path.as_uri(), locale="ko") as shown:
        expect(shown.locator("#log-facts")).to_contain_text("Raft 로그")
        pictures = shown.evaluate(
            "Array.from({ length: 100 }, (_, step) => { goTo(step * 5000); drawPicture(); return element('picture').textContent; })"
        )
    assert set(re.findall(r"(?<![a-z_])(?:term|index|heartbeat)(?![a-z_=)])", " ".join(pictures))) == set()
