"""Browser tests of a saved trace page: summary, causes, metrics, keyboard, Korean and the phone layout."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from raftkafka.base.rules import Rule
from raftkafka.simulation.run import run_seed
from raftkafka.simulation.trace_recorder import RunRecorder, page_of
from raftkafka.simulation.world import World
from tests.simulation.counterexample import read
from tests.trace.browser import PHONE, expect, opened

pytestmark = [pytest.mark.slow, pytest.mark.browser]


@pytest.fixture(scope="module")
def address(tmp_path_factory: pytest.TempPathFactory) -> str:
    """Returns the URL of the page of a run in which `deduplicate-by-producer-sequence` is disabled."""
    example = read(Rule.CHECK_SEQUENCE)
    recorders: list[RunRecorder] = []

    def watch(world: World) -> RunRecorder:
        recorders.append(RunRecorder(world))
        return recorders[0]

    result = run_seed(example.seed, profile=example.case.profile, plan=example.case.plan, broken_rules=(example.rule,), watch=watch)
    path: Path = tmp_path_factory.mktemp("trace") / "page.html"
    path.write_text(page_of(recorders[0], result, broken_rules=[example.rule.value], command="make sim"), encoding="utf-8")
    return path.as_uri()


def test_page_opens_at_the_key_moment_and_shows_the_disabled_rule(address: str) -> None:
    with opened(address) as page:
        expect(page.locator("#verdict")).to_have_text("violation")
        expect(page.locator("#summary")).to_contain_text("The leader uses sequence numbers to detect a retried batch")
        leads = page.evaluate("model.leaderAt('records-1', state.cursor).who")
        ends = page.evaluate("who => [-1, 0].map((us) => model.stateAt('records-1', who, state.cursor + us).end)", leads)
        (offset,) = re.findall(r"at offset (\d+)", read(Rule.CHECK_SEQUENCE).text)
        assert ends[0] <= int(offset) < ends[1], "the page opens at the duplicate append, which is detected only at the commit"
        assert page.evaluate("state.cursor < model.violations[0].at")
        assert page.evaluate("(state.from + state.to) / 2") == page.evaluate("state.cursor")
        expect(page.locator(".card.leads .outlined")).to_have_text(re.compile(f"{offset}$"))


def test_why_traces_a_violation_back_to_the_fault(address: str) -> None:
    with opened(address) as page:
        page.locator("#summary").get_by_role("button", name="Why?").click()
        steps = page.locator("#why-list li")
        expect(steps.first).to_contain_text("records-1")
        expect(steps.last).to_contain_text("cut")
        steps.last.get_by_role("button").click()
        assert page.evaluate("state.cursor") == page.evaluate("trace.faults[0][0]")


def test_metrics_follow_the_cursor(address: str) -> None:
    with opened(address) as page:
        page.evaluate("goTo(trace.faults[0][1] - 1000)")
        expect(page.locator("#number-under")).not_to_have_text("0")
        expect(page.locator("#number-shrinks")).not_to_have_text("0")
        page.keyboard.press("Home")
        expect(page.locator("#number-shrinks")).to_have_text("0")


def test_keyboard_shortcuts(address: str) -> None:
    with opened(address) as page:
        page.keyboard.press("Home")
        page.keyboard.press("ArrowRight")
        first = page.evaluate("state.cursor")
        page.keyboard.press(".")
        page.keyboard.press("Shift+ArrowRight")
        assert page.evaluate("state.cursor") > first
        span = page.evaluate("state.to - state.from")
        page.keyboard.press("+")
        assert page.evaluate("state.to - state.from") < span
        page.keyboard.press("w")
        expect(page.locator("#why")).to_be_visible()
        page.keyboard.press("v")
        assert page.evaluate("state.cursor === trace.moment.at")
        page.keyboard.press(" ")
        expect(page.locator("#play")).to_have_attribute("aria-label", "Pause (space)")
        page.keyboard.press("?")
        expect(page.locator("#help")).to_be_visible()


def test_korean_with_dark_theme_on_a_phone(address: str) -> None:
    with opened(address, size=PHONE, locale="ko-KR", scheme="dark") as page:
        expect(page.locator("#summary")).to_contain_text("불변식이 위반되었습니다")
        expect(page.locator("#summary")).to_contain_text("리더는 시퀀스 번호로 재시도된 배치를 감지하여")
        assert page.evaluate("tone") == "dark"
        assert page.evaluate("document.documentElement.scrollWidth") <= PHONE["width"]
        expect(page.locator("#events")).to_contain_text("시작")
        order = page.evaluate("['brokers', 'logs', 'summary', 'events'].map((id) => element(id).getBoundingClientRect().top)")
        assert order == sorted(order)
