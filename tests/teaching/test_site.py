"""Browser tests of the built site: run digests, fault injection by click, links that disable a safety rule, and lessons."""

from __future__ import annotations

import functools
import http.server
import shutil
import threading
from collections.abc import Iterator
from pathlib import Path

import pytest

from raftkafka.base.rules import Rule
from raftkafka.simulation.run import run_seed
from raftkafka.teaching.site.build import build
from tests.simulation.counterexample import read
from tests.trace.browser import PHONE, expect, needs_browser, opened

pytestmark = [
    pytest.mark.slow,
    needs_browser,
    pytest.mark.skipif(shutil.which("npm") is None or shutil.which("node") is None, reason="npm is not installed: `apt install npm`"),
]

PARTS = Path(__file__).parents[2] / "build" / "site-parts"
"""The download cache of `make site`."""
SIMULATION_TIMEOUT_MS = 240_000


class Quiet(http.server.SimpleHTTPRequestHandler):
    """Serves files without logging."""

    def log_message(self, format: str, *args: object) -> None:
        pass


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    folder = tmp_path_factory.mktemp("site") / "site"
    build(folder, PARTS)
    server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), functools.partial(Quiet, directory=str(folder)))
    threading.Thread(target=server.serve_forever, daemon=True).start()
    yield f"http://127.0.0.1:{server.server_port}/index.html"
    server.shutdown()


def test_run_has_the_terminal_digest_and_continues_after_a_leader_kill(site: str) -> None:
    with opened(f"{site}#seed=7") as page:
        page.wait_for_function("site.trace && site.trace.digest", timeout=SIMULATION_TIMEOUT_MS)
        assert page.evaluate("site.trace.digest") == run_seed(7).digest
        page.get_by_text("Share and reproduce").click()
        expect(page.locator("#lab-digest")).to_contain_text("make sim SEED=7")

        leader = page.evaluate("goTo(6e6); model.leaderAt('records-0', 6e6).who")
        page.locator(f".card[data-host={leader}]").click()
        page.get_by_role("button", name="Kill", exact=True).click()
        page.wait_for_function("site.trace.digest && !site.isComputing", timeout=SIMULATION_TIMEOUT_MS)
        killed = page.evaluate("who => model.events.find((event) => event.who === who && event.text === 'is killed').at", leader)
        assert abs(killed - 6_000_000) < 2_000
        successor = page.evaluate("model.leaderAt('records-0', 7.5e6).who")
        assert successor != leader
        assert f"kill%20{leader}" in page.url, "the URL describes the current run"
        with page.expect_download() as download:
            page.get_by_role("button", name="Save fault plan").click()
        assert f" kill {leader}" in Path(download.value.path()).read_text(encoding="utf-8")


def test_link_disables_a_safety_rule_and_opens_at_the_violation(site: str) -> None:
    example = read(Rule.CHECK_SEQUENCE)
    script = example.script
    settings = ",".join(f"{path}:{value}" for path, value in script.settings.items())
    plan = ";".join(map(str, script.plan.faults))  # not URL-encoded, as a user would type it
    with opened(f"{site}#seed={script.seed}&profile={script.profile}&break={example.rule.value}&set={settings}&plan={plan}") as page:
        expect(page.locator("#verdict")).to_have_text("violation", timeout=SIMULATION_TIMEOUT_MS)
        expect(page.locator("#summary")).to_contain_text("The leader uses sequence numbers to detect a retried batch")
        assert page.evaluate("trace.moment.at > 0 && state.cursor === trace.moment.at")


def test_lesson_in_korean_on_a_phone(site: str) -> None:
    with opened(f"{site}#lesson=3", size=PHONE, locale="ko-KR", scheme="dark") as page:
        asked = page.evaluate("() => { openLesson(5, 0); const asks = element('lesson').textContent; openLesson(3, 0); return asks; }")
        assert "레코드는 끝에만 붙습니다" in asked, "the question is shown before the run starts"
        steps = page.locator("#lesson-steps button")
        expect(steps).to_have_count(5, timeout=SIMULATION_TIMEOUT_MS)
        expect(page.locator("#lesson")).to_contain_text("왜 투표는 먼저 디스크에 적어야 할까요?")
        at = page.evaluate("state.cursor")
        steps.last.click()
        assert page.evaluate("state.cursor") > at
        assert page.evaluate("document.documentElement.scrollWidth") <= PHONE["width"]


def test_config_is_changed_from_the_cursor_onwards(site: str) -> None:
    with opened(f"{site}#seed=3&profile=lesson&plan=") as page:
        page.wait_for_function("site.trace && site.trace.digest", timeout=SIMULATION_TIMEOUT_MS)
        page.evaluate("goTo(2e6)")
        page.get_by_text("Configs and safety rules").click()
        page.locator("select[data-key='min.insync.replicas']").select_option("1")
        page.get_by_role("button", name="Apply from the cursor").click()
        page.wait_for_function("site.trace.digest && !site.isComputing", timeout=SIMULATION_TIMEOUT_MS)
        assert page.evaluate("model.events.some((event) => event.text.startsWith('set min.insync.replicas=1 for records: NONE'))")
