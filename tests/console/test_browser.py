"""Tests the Cluster, Topics, Brokers and Consumer groups views of a real cluster in a real browser."""

from __future__ import annotations

import re
import subprocess

import pytest
from confluent_kafka import Consumer, ShareConsumer

from raftkafka.cluster.waiting import TIMEOUT_S, wait_until
from tests.console.browser import NEEDS_BROWSER, Running, click, dialog_of, expect, playwright, row_of, submit

pytestmark = NEEDS_BROWSER


def test_topic_is_created_and_configured_and_its_messages_are_escaped(page: playwright.Page) -> None:
    page.get_by_role("link", name="Topics").click()
    page.get_by_role("button", name="Create topic").click()
    page.locator("dialog input").first.fill("notes")
    page.locator("dialog button.primary").click()
    page.get_by_role("link", name="Messages").click()
    page.get_by_role("button", name="Produce").click()
    page.locator("dialog textarea").fill('<img src=x onerror="window.broken=1">')
    page.locator("dialog button.primary").click()
    expect(page.locator("td pre")).to_have_text('<img src=x onerror="window.broken=1">')
    assert page.evaluate("window.broken") is None
    page.get_by_role("link", name="Configs").click()
    setting = row_of(page, "retention.ms")
    setting.get_by_role("button", name="Edit").click()
    page.locator("dialog input").fill("soon")
    page.locator("dialog button.primary").click()
    expect(page.locator("dialog .failure")).to_contain_text("retention.ms")
    page.locator("dialog input").fill("60000")
    page.locator("dialog button.primary").click()
    expect(setting).to_contain_text("60000")


@pytest.mark.long
def test_demo_clients_report_counters_and_their_offsets_can_be_reset(page: playwright.Page) -> None:
    page.get_by_role("button", name="Start clients").click()
    figures = page.locator(".figures", has_text="consumed")
    expect(figures).to_contain_text(re.compile(r"[1-9]\d*\s*consumed|consumed\s*[1-9]"))
    page.goto("/#/groups/console-demo")
    expect(page.locator('td[data-label="Committed offset"]').first).to_have_text(re.compile("[1-9]"))
    page.goto("/#/overview")
    page.get_by_role("button", name="Stop clients").click()
    page.get_by_role("link", name="Consumer groups").click()
    page.get_by_role("link", name="console-demo").first.click()
    expect(page.locator(".tag", has_text="Empty")).to_be_visible()
    page.get_by_role("button", name="Reset offsets").click()
    page.get_by_role("button", name="Preview").click()
    expect(page.locator("dialog tbody tr").first).to_contain_text("console-demo")
    page.get_by_role("button", name="Apply").click()
    expect(page.locator("dialog")).to_have_count(0)
    expect(page.locator("tbody td:nth-child(2)").first).to_have_text("0")


def test_consumer_protocol_group_is_shown_with_its_members(page: playwright.Page, cluster: Running) -> None:
    settings = {"bootstrap.servers": cluster.bootstrap, "group.id": "modern", "group.protocol": "consumer", "client.id": "reader"}
    consumer = Consumer(settings)
    consumer.subscribe(["orders"])
    wait_until(lambda: consumer.poll(0.1) is None and consumer.assignment(), what="an assignment")
    page.get_by_role("link", name="Consumer groups").click()
    page.get_by_role("link", name="modern").click()
    expect(page.locator(".tag", has_text="consumer protocol")).to_be_visible()
    expect(page.locator("tr", has=page.locator("td .mono"))).to_contain_text("orders-0")
    consumer.close()


def test_a_share_group_is_shown_with_its_members(page: playwright.Page, cluster: Running) -> None:
    consumer = ShareConsumer({"bootstrap.servers": cluster.bootstrap, "group.id": "workers", "client.id": "worker"})
    consumer.subscribe(["orders"])
    consumer.poll(1.0)
    page.get_by_role("link", name="Consumer groups").click()
    page.get_by_role("link", name="workers").click()
    expect(page.locator(".tag", has_text="share protocol")).to_be_visible()
    described = subprocess.run(page.locator(".command code").inner_text(), shell=True, capture_output=True, text=True, check=False)
    assert described.returncode == 0 and "workers" in described.stdout, described.stderr
    expect(page.locator("tr", has=page.locator("td .mono"))).to_contain_text("orders-0")
    consumer.close()


def test_counts_leave_out_internal_topics(page: playwright.Page, cluster: Running) -> None:
    cluster.commit("counted", "orders", {0: 0})
    page.goto("/#/topics")
    page.get_by_label("Show internal topics").check()
    expect(row_of(page, "__consumer_offsets")).to_be_visible()
    visible = sum(len(topic.partitions) for name, topic in cluster.admin.list_topics(timeout=TIMEOUT_S).topics.items() if name[0] != "_")
    page.goto("/#/overview")
    expect(page.locator(".counts .total")).to_have_text(str(visible))
    page.wait_for_function(
        "(total) => document.querySelector('.nodes').innerText.match(/\\d+(?= partition)/g).reduce((sum, led) => sum + +led, 0) === total",
        arg=visible,
    )


def test_long_topic_name_does_not_hide_the_partition_number(page: playwright.Page, cluster: Running) -> None:
    cluster.create_topic("a-very-long-name" * 8)
    row = page.locator(".partition", has_text="a-very-long-name")
    expect(row.get_by_text("-0", exact=True)).to_be_visible()
    # One script measures both, because the page may replace the row between two calls.
    link, number = page.evaluate(
        """() => {
            const link = [...document.querySelectorAll(".partition .place")].find((each) => each.textContent.includes("a-very-long-name"));
            const number = [...link.querySelectorAll("*")].find((each) => each.textContent === "-0");
            return [link, number].map((each) => each.getBoundingClientRect().toJSON());
        }"""
    )
    assert number["width"] > 0 and number["x"] + number["width"] <= link["x"] + link["width"] + 1
    page.set_viewport_size({"width": 400, "height": 800})
    assert page.evaluate("document.documentElement.scrollWidth") == 400


READING_ORDER = """(element) => {
    const walker = document.createTreeWalker(element, NodeFilter.SHOW_TEXT), letters = [];
    while (walker.nextNode())
        for (let index = 0, node = walker.currentNode; index < node.length; index++) {
            const range = new Range();
            range.setStart(node, index);
            range.setEnd(node, index + 1);
            letters.push([range.getBoundingClientRect().left, node.data[index]]);
        }
    return letters.sort((a, b) => a[0] - b[0]).map((each) => each[1]).join("");
}"""
"""Returns the characters of an element on one line, from left to right."""
OVERFLOW_WITH_LARGE_NUMBERS = """(box) => {
    const copy = box.parentNode.appendChild(box.cloneNode(true));
    for (const cell of copy.querySelectorAll("td.number")) cell.textContent = "≥ 9,999,999";
    const overflow = copy.scrollWidth - copy.clientWidth;
    copy.remove();
    return overflow;
}"""
LINE_COUNT = """(element) => {
    const range = new Range();
    range.selectNodeContents(element);
    return new Set([...range.getClientRects()].map((box) => box.top)).size;
}"""


@pytest.mark.parametrize("group", ["a\u202eb", "c\u2069\u202ed", "\u05e9\u05dc\u05d5\u05dd"])
def test_group_id_does_not_reorder_the_text_beside_it(page: playwright.Page, cluster: Running, group: str) -> None:
    topic = f"bidi-{ord(group[0])}"
    cluster.create_topic(topic)
    cluster.produce(topic, *[b"x"] * 12)
    cluster.commit(group, topic, {0: 0})
    page.goto("/#/topics")
    assert row_of(page, topic).locator(".reader").evaluate(READING_ORDER).endswith(" lag 12")
    page.get_by_role("link", name=group).click()
    click(page, "Delete group")
    dialog_of(page).evaluate("(dialog) => dialog.style.whiteSpace = 'nowrap'")
    assert dialog_of(page).locator("p").first.evaluate(READING_ORDER).endswith(" and its committed offsets will be deleted.")


def test_many_or_long_names_do_not_squeeze_other_columns(page: playwright.Page, cluster: Running) -> None:
    topics = ["shipments", "t" * 249]
    for topic in topics:
        cluster.create_topic(topic)
    token = {"x-console-token": page.request.get("/api/session").json()["token"]}
    for group in ("billing", "g" * 3_000, *(f"order-service-{index}" for index in range(12))):
        reset = {"group": group, "to": "to-latest", "topic": topics[1], "execute": True}
        assert page.request.post("/api/groups/reset", data=reset, headers=token).ok
    for view, name in (("topics", "shipments"), ("groups", "billing")):
        page.goto(f"/#/{view}")
        page.locator(f".view.{view}").get_by_role("link", name="order-service-11").wait_for(state="attached")
        assert page.get_by_role("link", name=name, exact=True).evaluate(LINE_COUNT) == 1
        assert page.locator(".wide").evaluate(OVERFLOW_WITH_LARGE_NUMBERS) == 0
        assert page.evaluate("Math.max(...[...document.querySelectorAll('tr')].map((row) => row.offsetHeight))") < 200
        assert page.evaluate("Math.max(...[...document.querySelectorAll('.reader')].map((name) => name.offsetHeight))") < 30


def test_topics_and_groups_are_sorted_by_lag(page: playwright.Page, cluster: Running) -> None:
    for name, count in (("sorted-a", 9), ("sorted-b", 10), ("sorted-c", 2)):
        cluster.create_topic(name)
        cluster.produce(name, *[b"x"] * count)
        cluster.commit(name, name, {0: 0})
    cluster.create_topic("sorted-0")
    for view, heading, unread in (("topics", "Largest lag", ["sorted-0"]), ("groups", "Lag (records)", [])):
        page.goto(f"/#/{view}")
        page.locator(f".view.{view}").get_by_label("Filter").fill("sorted-")
        for order in ("bac", "cab"):
            page.get_by_role("button", name=heading).click()
            expect(page.locator("td:first-child a")).to_have_text([*(f"sorted-{each}" for each in order), *unread])


def test_page_shows_a_loading_state_and_remembers_the_language(page: playwright.Page) -> None:
    page.route_web_socket("**/api/live", lambda route: None)  # the stream stays empty
    page.goto("/?lang=en#/topics")
    expect(page.locator("#view .loading")).to_be_visible()
    expect(page.locator("#view")).not_to_contain_text("no topics")
    page.get_by_label("Language").select_option("ko")
    expect(page.get_by_role("link", name="토픽")).to_be_visible()
    page.reload()
    expect(page.get_by_role("link", name="토픽")).to_be_visible()


def test_topic_gets_configs_at_creation_and_its_partition_is_reassigned_and_emptied(page: playwright.Page, cluster: Running) -> None:
    page.goto("/#/topics")
    click(page, "Create topic")
    dialog_of(page).get_by_label("Topic", exact=True).fill("moving")
    dialog_of(page).get_by_label("Partitions").fill("1")
    dialog_of(page).get_by_label("Replication factor").fill("3")
    click(page, "Add config")
    dialog_of(page).get_by_label("Config", exact=True).fill("retention.ms")
    dialog_of(page).get_by_label("Value").fill("7200000")
    submit(page)
    click(page, "Reassign")
    dialog_of(page).get_by_label("Broker 2").uncheck()
    submit(page)
    expect(page.locator(".chips .chip")).to_have_count(2)
    assert sorted(page.locator(".chips .chip").all_inner_texts()) == ["1", "3"]
    cluster.produce("moving", *(b"x" for _ in range(5)))
    click(page, "Delete records")
    dialog_of(page).get_by_label("First offset to keep").fill("9")
    dialog_of(page).locator("button.danger").click()
    expect(dialog_of(page).locator(".failure")).to_contain_text("moving-0: The requested offset is not within the range")
    dialog_of(page).get_by_label("First offset to keep").fill("3")
    submit(page)
    expect(page.locator('td[data-label="Start offset"]')).to_have_text("3")
    page.get_by_role("link", name="Configs").click()
    expect(row_of(page, "retention.ms")).to_contain_text(re.compile("7200000.*2 hours.*topic override"))


def test_offsets_of_one_partition_are_reset_to_exactly_the_preview(page: playwright.Page, cluster: Running) -> None:
    cluster.create_topic("rewound", partitions=2)
    for partition in (0, 1):
        cluster.produce("rewound", b"a", b"b", b"c", partition=partition)
    cluster.commit("rewinder", "rewound", {0: 1, 1: 1})
    page.goto("/#/groups/rewinder")
    click(row_of(page, "rewound-1"), "Reset")
    apply = dialog_of(page).get_by_role("button", name="Apply")
    click(page, "Preview")
    expect(apply).to_be_enabled()
    dialog_of(page).get_by_label("Reset to").select_option("to-latest")
    expect(apply).to_be_disabled()
    click(page, "Preview")
    expect(dialog_of(page).locator("tbody td")).to_have_text(["rewound-1", "1", "3"])
    cluster.produce("rewound", b"after the preview", partition=1)
    submit(page)
    expect(page.locator('td[data-label="Committed offset"]')).to_have_text(["1", "3"])


def test_broker_shows_its_configs_and_directories_and_a_failed_reset_keeps_its_error(page: playwright.Page) -> None:
    page.goto("/#/brokers")
    page.get_by_role("link", name="Broker 2").click()
    expect(row_of(page, "node.id")).to_contain_text("server.properties")
    expect(row_of(page, "log.segment.bytes")).to_contain_text(re.compile("segment.*[MG]iB"))
    click(row_of(page, "min.insync.replicas"), "Edit")
    dialog_of(page).get_by_label("Apply to").select_option("")
    submit(page)
    click(row_of(page, "min.insync.replicas"), "Reset")
    dialog_of(page).locator("button.primary").click()
    expect(dialog_of(page).locator(".failure")).to_contain_text("cannot be removed")
    click(page, "Cancel")
    page.get_by_role("link", name="Log directories").click()
    expect(page.locator(".directory")).to_contain_text(re.compile("online.*orders-0"))
