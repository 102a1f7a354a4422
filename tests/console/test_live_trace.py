"""Browser tests of the console's live view, on a real cluster that lost a partition leader before the view was opened."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Any

import pytest

from tests.console.browser import running_cluster
from tests.trace.browser import expect, opened

pytestmark = [pytest.mark.cluster, pytest.mark.browser, pytest.mark.long]

TIMEOUT_MS = 60_000
RECORD_FRAMES = """() => {
    window.seen = { kinds: new Set(), diverged: 0, ends: new Set() };
    new MutationObserver(() => {
        for (const arrow of document.querySelectorAll(".arrow")) seen.kinds.add(arrow.classList[1]);
        const leader = sceneAt(shownSubject(), state.cursor).leader?.replica;
        if (leader?.epoch === 0) seen.diverged += document.querySelectorAll(".record.diverged").length; // A failover may really diverge.
        seen.ends.add(leader?.end);
    }).observe(element("picture"), { subtree: true, childList: true, characterData: true });
}"""


@pytest.fixture(scope="module")
def address(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    """Yields the URL of a console whose cluster has lost node 2, the leader of `orders-0` and the only replica of `single-0`."""
    with running_cluster(tmp_path_factory.mktemp("clusters")) as cluster:
        cluster.create_topic("orders", replica_assignment=[[2, 1, 3]])
        cluster.create_topic("single", replica_assignment=[[2]])
        cluster.command("kill", "--node", "2")
        yield f"{cluster.address}/"


def test_live_view_shows_earlier_failures_and_then_healthy_replication(address: str) -> None:
    with opened(address) as page:
        page.locator(".partition", has_text="orders-0").locator(".chip.out").wait_for()
        page.get_by_role("link", name="Live replication").click()
        view = page.frame_locator("iframe")
        expect(view.locator("#number-under")).to_have_text("2", timeout=TIMEOUT_MS)
        expect(view.locator("#number-offline")).to_have_text("1", timeout=TIMEOUT_MS)
        expect(view.locator(".card[data-host=n2]")).to_contain_text(re.compile("down.*not in the ISR"), timeout=TIMEOUT_MS)
        expect(view.locator("#events li", has_text=re.compile("LEADS in epoch [1-9]")).first).to_be_visible(timeout=TIMEOUT_MS)

        page.get_by_role("group", name="Node 2").get_by_role("button", name="Start").click()
        expect(view.locator("#number-under")).to_have_text("0", timeout=TIMEOUT_MS)
        expect(view.locator("#number-offline")).to_have_text("0", timeout=TIMEOUT_MS)

        page.go_back()
        page.get_by_role("button", name="Start clients").click()
        page.get_by_role("link", name="Live replication").click()
        view.locator(".client.producer").wait_for()
        frame: Any = page.frames[1]
        frame.evaluate(RECORD_FRAMES)
        frame.wait_for_function("() => seen.ends.size > 10 && ['produce', 'fetch', 'consume'].every((kind) => seen.kinds.has(kind))")
        assert frame.evaluate("seen.diverged") == 0
