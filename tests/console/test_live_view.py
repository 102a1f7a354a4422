"""Tests the live view of a real cluster in a real browser."""

from __future__ import annotations

import re
from pathlib import Path

from tests.console.browser import NEEDS_BROWSER, TIMEOUT_MS, playwright

pytestmark = NEEDS_BROWSER


def test_killed_leader_appears_in_event_log_and_trace_can_be_rewound_and_saved(page: playwright.Page, tmp_path: Path) -> None:
    expect = playwright.expect
    page.get_by_role("link", name="Live replication").click()
    viewer = page.frame_locator("iframe")
    expect(viewer.locator("#save")).to_be_visible(timeout=TIMEOUT_MS)
    second = page.context.new_page()
    second.set_default_timeout(TIMEOUT_MS)
    second.goto(page.url.partition("#")[0])

    row = second.locator(".partition", has_text="orders-0")
    leader = row.locator(".chip.lead").inner_text()
    card = second.locator(".node", has_text=f"Node {leader}")
    card.get_by_role("button", name="Kill").click()
    event_log = second.locator(".story")
    expect(event_log).to_contain_text(f"You killed node {leader}.", timeout=TIMEOUT_MS)
    expect(event_log).to_contain_text(f"Node {leader} is down.", timeout=TIMEOUT_MS)
    expect(row.locator(".chip.out")).to_have_text(leader, timeout=TIMEOUT_MS)
    expect(row.locator(".chip.lead")).not_to_have_text(leader, timeout=TIMEOUT_MS)
    successor = row.locator(".chip.lead").inner_text()
    card.get_by_role("button", name="Start").click()
    expect(event_log).to_contain_text("All replicas are in sync again", timeout=2 * TIMEOUT_MS)

    viewer.locator("#search").fill(f"orders-0 LEADS n{successor}")
    line = viewer.locator("#events li", has_text="LEADS in epoch").last
    expect(line).to_contain_text(re.compile(r"LEADS in epoch [1-9]"), timeout=TIMEOUT_MS)
    moment = line.locator("span").first.inner_text()
    line.click()
    expect(viewer.locator("#clock")).to_have_text(moment, timeout=TIMEOUT_MS)
    page.wait_for_timeout(1_000)  # the live trace keeps growing meanwhile
    expect(viewer.locator("#clock")).to_have_text(moment)

    with page.expect_download() as download:
        viewer.locator("#save").click()
    saved = tmp_path / "film.html"
    download.value.save_as(saved)
    page.goto(saved.as_uri())
    expect(page.locator("#verdict")).to_have_text("recorded")
    page.locator("#search").fill("orders-0 LEADS")
    expect(page.locator("#events li", has_text="LEADS in epoch").first).to_be_visible(timeout=TIMEOUT_MS)
