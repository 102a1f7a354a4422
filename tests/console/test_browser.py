"""Tests the console of a real cluster in a real browser."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path

import attrs
import pytest
from confluent_kafka import Consumer, ShareConsumer
from confluent_kafka.admin import AdminClient, NewTopic

from raftkafka.base.program import program
from raftkafka.cluster.ports import free_range

playwright = pytest.importorskip("playwright.sync_api", reason="playwright is not installed")
CHROMIUM = shutil.which("chromium") or shutil.which("google-chrome")

pytestmark = [
    pytest.mark.slow,
    pytest.mark.cluster,
    pytest.mark.skipif(CHROMIUM is None, reason="Chromium is not installed: `apt install chromium`"),
]

NAME = "browsed"
TIMEOUT_MS = 15_000


@attrs.frozen
class Running:
    """The addresses of a running cluster and its console."""

    address: str
    bootstrap: str


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Running]:
    home = {**os.environ, "RAFTKAFKA_HOME": str(tmp_path_factory.mktemp("clusters"))}

    def command(*words: str) -> str:
        done = subprocess.run(
            program("cluster", *words, "--name", NAME), env=home, capture_output=True, text=True, timeout=120, check=False
        )
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    try:
        output = command("up", "--port", str(free_range(3)))
        found = re.search(r"console +(http://\S+)", output), re.search(r"bootstrap +(\S+)", output)
        assert found[0] is not None and found[1] is not None, output
        admin = AdminClient({"bootstrap.servers": found[1][1]})
        admin.create_topics([NewTopic("orders", num_partitions=1, replication_factor=3)])["orders"].result(20)
        yield Running(found[0][1], found[1][1])
    finally:
        command("clean")


@pytest.fixture
def page(cluster: Running) -> Iterator[playwright.Page]:
    """Opens the console in a browser, and fails the test if the page raises a JavaScript error."""
    errors: list[str] = []
    with playwright.sync_playwright() as starter:
        browser = starter.chromium.launch(executable_path=CHROMIUM, args=["--no-sandbox"])
        page = browser.new_context(locale="en", viewport={"width": 1280, "height": 900}, accept_downloads=True).new_page()
        page.on("pageerror", lambda error: errors.append(str(error)))
        page.set_default_timeout(TIMEOUT_MS)
        page.goto(cluster.address)
        yield page
        browser.close()
    assert errors == []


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
    moment = f"{line.locator('span').first.inner_text()} s"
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


def test_topic_is_created_and_configured_and_its_messages_are_escaped(page: playwright.Page) -> None:
    expect = playwright.expect
    page.get_by_role("link", name="Topics").click()
    page.get_by_role("button", name="Create topic").click()
    page.locator("dialog input").first.fill("notes")
    page.locator("dialog button.primary").click()
    page.get_by_role("link", name="Messages").click()
    page.get_by_role("button", name="Produce").click()
    page.locator("dialog textarea").fill('<img src=x onerror="window.broken=1">')
    page.locator("dialog button.primary").click()
    expect(page.locator("td pre")).to_have_text('<img src=x onerror="window.broken=1">', timeout=TIMEOUT_MS)
    assert page.evaluate("window.broken") is None
    page.get_by_role("link", name="Configs").click()
    setting = page.locator("tr", has_text="retention.ms").first
    setting.get_by_role("button", name="Edit").click()
    page.locator("dialog input").fill("soon")
    page.locator("dialog button.primary").click()
    expect(page.locator("dialog .failure")).to_contain_text("retention.ms", timeout=TIMEOUT_MS)
    page.locator("dialog input").fill("60000")
    page.locator("dialog button.primary").click()
    expect(setting).to_contain_text("60000", timeout=TIMEOUT_MS)


def test_demo_clients_report_counters_and_their_offsets_can_be_reset(page: playwright.Page) -> None:
    expect = playwright.expect
    page.get_by_role("button", name="Start clients").click()
    figures = page.locator(".figures").first
    expect(figures).to_contain_text(re.compile(r"[1-9]\d*\s*consumed|consumed\s*[1-9]"), timeout=2 * TIMEOUT_MS)
    page.wait_for_timeout(6_000)  # until offsets are committed
    page.get_by_role("button", name="Stop clients").click()
    page.get_by_role("link", name="Consumer groups").click()
    page.get_by_role("link", name="console-demo").first.click()
    page.get_by_role("button", name="Reset offsets").click()
    page.get_by_role("button", name="Preview").click()
    expect(page.locator("dialog tbody tr").first).to_contain_text("console-demo", timeout=TIMEOUT_MS)
    page.get_by_role("button", name="Apply").click()
    expect(page.locator("dialog")).to_have_count(0, timeout=TIMEOUT_MS)
    expect(page.locator("tbody td:nth-child(2)").first).to_have_text("0", timeout=TIMEOUT_MS)


def test_consumer_protocol_group_is_shown_with_its_members(page: playwright.Page, cluster: Running) -> None:
    settings = {"bootstrap.servers": cluster.bootstrap, "group.id": "modern", "group.protocol": "consumer", "client.id": "reader"}
    consumer = Consumer(settings)
    consumer.subscribe(["orders"])
    deadline = time.monotonic() + TIMEOUT_MS / 1000
    while not consumer.assignment() and time.monotonic() < deadline:
        consumer.poll(0.1)
    page.get_by_role("link", name="Consumer groups").click()
    page.get_by_role("link", name="modern").click()
    playwright.expect(page.locator(".tag", has_text="consumer protocol")).to_be_visible(timeout=TIMEOUT_MS)
    playwright.expect(page.locator("tr", has_text="reader")).to_contain_text("orders-0", timeout=TIMEOUT_MS)
    consumer.close()


def test_a_share_group_is_shown_with_its_members(page: playwright.Page, cluster: Running) -> None:
    consumer = ShareConsumer({"bootstrap.servers": cluster.bootstrap, "group.id": "workers", "client.id": "worker"})
    consumer.subscribe(["orders"])
    consumer.poll(1.0)
    page.get_by_role("link", name="Consumer groups").click()
    page.get_by_role("link", name="workers").click()
    playwright.expect(page.locator(".tag", has_text="share protocol")).to_be_visible(timeout=TIMEOUT_MS)
    playwright.expect(page.locator("tr", has_text="worker")).to_contain_text("orders-0", timeout=TIMEOUT_MS)
    consumer.close()
