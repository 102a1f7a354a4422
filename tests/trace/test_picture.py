"""Browser tests of the Logs and Raft views: what they say about a recorded run, and that they fit on the first screen."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

import pytest

from raftkafka.simulation.faults import FaultPlan
from raftkafka.simulation.profiles import load_profile
from raftkafka.simulation.run import run_seed
from raftkafka.simulation.settings_paths import with_settings
from raftkafka.simulation.trace_recorder import RunRecorder, page_of
from raftkafka.simulation.world import World
from raftkafka.trace.focus import Focus
from tests.trace.browser import LAPTOP, PHONE, expect, opened
from tests.trace.contrast import faint_texts

pytestmark = [pytest.mark.slow, pytest.mark.browser]

CAPTION = "<b>Text stays text.</b> This caption is as long as the longer steps of a lesson, which take two lines on a laptop."
PLAN = "600 ms +2200 isolate-leader all 1\n3300 ms +400 kill-all all"


def save_run(path: Path, plan: str, settings: Mapping[str, Any] | None = None) -> Path:
    """Saves the page of a run with acks=1, the given fault plan, and further settings of its profile."""
    recorders: list[RunRecorder] = []

    def watch(world: World) -> RunRecorder:
        recorders.append(RunRecorder(world))
        return recorders[0]

    profile = with_settings(load_profile("lesson"), {"workload.acks_one_share": 1.0, **(settings or {})})
    result = run_seed(2, profile=profile, plan=FaultPlan.parse(plan), watch=watch)
    path.write_text(page_of(recorders[0], result, focus=Focus(at_us=500_000, caption=CAPTION, nodes=("n1",))), encoding="utf-8")
    return path


@pytest.fixture(scope="module")
def saved(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Saves a run in which an isolated leader acknowledges records with acks=1, and later truncates them."""
    return save_run(tmp_path_factory.mktemp("picture") / "page.html", PLAN)


@pytest.fixture(scope="module")
def shared_page(saved: Path) -> Iterator[Any]:
    with opened(saved.as_uri()) as page:
        yield page


@pytest.fixture
def page(shared_page: Any, saved: Path) -> Any:
    shared_page.set_viewport_size(LAPTOP)
    shared_page.goto(saved.as_uri())
    return shared_page


def show_event(page: Any, pattern: str, *, view: str = "logs", shift_us: int = 0) -> dict[str, Any]:
    """Moves to the first event that matches, and returns it."""
    event: dict[str, Any] = page.evaluate("pattern => model.events.find((event) => new RegExp(pattern).test(event.text))", pattern)
    page.evaluate("focus => { viewer.show(focus); draw(); }", {"view": view, "at": event["at"] + shift_us})
    return event


def card(page: Any, host: str) -> Any:
    return page.locator(f".card[data-host={host}]")


def test_page_opens_at_its_focus(page: Any) -> None:
    expect(page.locator("#caption")).to_have_text(CAPTION)
    expect(page.locator(".highlighted")).to_have_attribute("data-host", "n1")
    assert page.evaluate("state.cursor") == 500_000


def test_partition_leader_and_controller_have_separate_labels(page: Any) -> None:
    leader = show_event(page, "LEADS in epoch 0")["who"]
    controller = show_event(page, "is the active controller", shift_us=300_000)["who"]
    assert leader != controller
    expect(card(page, leader).locator(".roles .badge")).to_have_text(["Partition leader"])
    expect(card(page, controller).locator(".roles .badge")).to_have_text(["Follower", "Controller"])


def test_records_are_committed_below_the_high_watermark(page: Any) -> None:
    event = show_event(page, r"^hw 0 → \d+, log ends at \d+, epoch 0", shift_us=-1)
    row = page.locator(f".log[data-node={event['who']}]")
    assert event["where"] == "records-0"
    count = int(event["text"].split()[3].rstrip(","))
    assert (row.locator(".committed").count(), row.locator(".uncommitted").count()) == (0, count)
    page.keyboard.press("ArrowRight")
    expect(row.locator(".committed.epoch-0")).to_have_count(count)
    expect(row).to_contain_text(f"high watermark {count}")


def test_stale_leader_diverges_and_then_truncates(page: Any) -> None:
    event = show_event(page, "^log truncated from", shift_us=-50_000)
    was, kept = map(int, re.findall(r"\d+", event["text"])[:2])
    row = page.locator(f".log[data-node={event['who']}]")
    expect(card(page, event["who"])).to_contain_text("Stale partition leader")
    expect(row.locator(".diverged").first).to_have_attribute("data-offset", str(kept))
    assert page.locator(".log .diverged").count() == row.locator(".diverged").count()
    show_event(page, "^log truncated from")
    expect(row).to_contain_text(f"{was - kept} truncated")
    expect(row.locator(".truncated").first).to_have_attribute("data-offset", str(kept))
    expect(page.locator("#verdict")).to_contain_text("acknowledged records lost")


def test_wiped_records_are_still_labelled_as_erased_after_the_restart(page: Any, saved: Path) -> None:
    page.goto(save_run(saved.with_name("wiped.html"), "1500 ms +100 wipe n2").as_uri())
    restarted = page.evaluate(
        "model.replicas.get('records-0').get('n2').map(replicaState).find((now, index, all) => now.end < all[index - 1]?.end).time"
    )
    page.evaluate("at => { viewer.show({ view: 'logs', at }); draw(); }", restarted)
    expect(page.locator(".log[data-node=n2]")).to_contain_text("erased")


def test_snapshot_is_drawn_in_place_of_the_discarded_entries(page: Any, saved: Path) -> None:
    settings = {"properties.metadata.log.max.record.bytes.between.snapshots": "1", "duration_ms": 1_500}
    page.goto(save_run(saved.with_name("snapshots.html"), "300 ms +700 kill n2", settings).as_uri())
    installed = page.evaluate("model.events.findLast((event) => event.text.startsWith('installs a snapshot'))")
    index, term = re.findall(r"\d+", installed["text"])
    page.evaluate("at => { viewer.show({ view: 'raft', at, messages: ['Snapshot'] }); draw(); }", installed["at"])
    row = page.locator(f".log[data-node={installed['who']}]")
    expect(row.locator(".snapshot text")).to_have_text(f"snapshot up to index {index}, term {term}")
    expect(row.locator(".record")).to_have_count(0)
    labels = page.evaluate("trafficAt(sceneAt(QUORUM, state.cursor), ['Snapshot']).map(({ label }) => [label.name, label.detail])")
    assert ["InstallSnapshot", f"up to index {index}"] in labels

    page.set_viewport_size(PHONE)  # The logs no longer fit, so some indexes are left out.
    page.evaluate("draw()")
    expect(row.locator(".snapshot text")).to_contain_text(index)


def test_only_the_selected_messages_are_shown(page: Any) -> None:
    show_event(page, r"^send records-0 .* ok")
    shown = "() => { draw(); return [...new Set([...document.querySelectorAll('.arrow')].map((each) => each.classList[1]))].sort(); }"
    assert {"fetch", "produce"} <= set(page.evaluate(shown)) <= {"consume", "fetch", "produce"}
    page.evaluate("viewer.show({ messages: ['produce'] })")
    assert page.evaluate(shown) == ["produce"]
    expect(page.locator(".producer")).to_contain_text("acknowledged: offset")


def test_raft_view_uses_the_words_and_indexes_of_the_paper(page: Any) -> None:
    vote = show_event(page, "^votes for", view="raft")
    candidate = vote["text"].split()[2]
    expect(card(page, candidate)).to_contain_text("Candidate")
    expect(card(page, vote["who"])).to_contain_text(f"votedFor{candidate}")
    expect(page.locator("#messages")).to_contain_text("RequestVote")
    page.evaluate("viewer.show({ at: 500000 }); draw()")
    end = page.evaluate("who => model.stateAt('quorum', who, state.cursor).end", candidate)
    expect(card(page, candidate).locator("td")).to_have_text([str(end + 1), str(end + 1), str(end), str(end)])
    expect(card(page, candidate)).to_contain_text(f"commitIndex{end}")


def test_election_timer_reaches_zero_when_the_node_times_out(page: Any) -> None:
    event = show_event(page, "^times out waiting for leader", view="raft", shift_us=-200_000)
    found = re.search(r"election timer(\d+) ms", card(page, event["who"]).text_content())
    assert found is not None
    assert abs(int(found[1]) - 200) <= 2


def test_limit_hides_the_future(page: Any) -> None:
    page.evaluate("viewer.setLimit(600000)")
    page.keyboard.press("End")
    expect(page.locator("#clock")).to_have_text("0.600000 s")
    expect(page.locator("#verdict")).to_be_hidden()
    expect(page.locator("#events .fault")).to_have_count(0)


@pytest.mark.parametrize("size", [LAPTOP, PHONE], ids=["laptop", "phone"])
@pytest.mark.parametrize("view", ["logs", "raft"])
def test_picture_is_on_the_first_screen(page: Any, size: dict[str, int], view: str) -> None:
    page.set_viewport_size(size)
    show_event(page, "^log truncated from", view=view)
    logs, controls = page.locator("#logs").bounding_box(), page.locator("nav").bounding_box()
    assert logs["y"] + logs["height"] <= controls["y"] < size["height"]
    assert page.evaluate("document.documentElement.scrollWidth") <= size["width"]


def test_text_has_enough_contrast_in_both_themes(page: Any) -> None:
    """The theme changes while the page is open. At this moment all nodes are down, and their cards and logs look faded."""
    for view in ("logs", "raft"):
        show_event(page, "^is killed", view=view, shift_us=1_000)
        expect(page.locator(".card.inactive")).to_have_count(3)
        for scheme in ("dark", "light"):
            page.emulate_media(color_scheme=scheme)
            page.wait_for_function("scheme => tone === scheme", arg=scheme)
            assert faint_texts(page) == []


def test_single_character_shortcuts_can_be_turned_off(page: Any) -> None:
    page.keyboard.press("?")
    page.get_by_label("Use the shortcuts that are a single character").uncheck()
    page.keyboard.press("Escape")
    page.keyboard.press(".")
    assert page.evaluate("state.cursor") == 500_000
    page.keyboard.press("Home")
    assert page.evaluate("state.cursor") == 0


def test_timeline_centres_even_the_last_moment(page: Any) -> None:
    page.get_by_role("tab", name="Timeline").click()
    page.evaluate("viewer.show({ at: model.end })")
    expect(page.locator("#timeline")).to_be_visible()
    assert page.evaluate("(state.from + state.to) / 2 - model.end") == pytest.approx(0, abs=1)


@pytest.mark.parametrize("is_old", [False, True], ids=["current", "released format"])
def test_every_moment_can_be_drawn(page: Any, is_old: bool) -> None:
    if is_old:
        page.evaluate(
            """() => {
                for (const { subject, states } of trace.replicas) {
                    for (const row of states) row.splice(8, 2, subject === "quorum" ? [] : row[8]);
                }
                growTrace({ ...trace, focus: undefined, facts: undefined });
            }"""
        )
    broken = page.evaluate(
        """() => ["logs", "raft"].flatMap((view) => model.events.flatMap(({ at, what }) => {
            if (what === "hw" || what === "client") return [];
            viewer.show({ view, at, offset: 2, contents: ["value", "sequence"] });
            drawPicture();
            return element("picture").innerHTML.match(/.{0,40}(undefined|NaN|null).{0,20}/) ?? [];
        }))"""
    )
    assert broken == []


def test_reports_of_real_nodes_are_reconciled(page: Any) -> None:
    ends = page.evaluate(
        """() => {
            const replica = (time, end, highWatermark) => ({ time, end, highWatermark, epoch: 0, epochs: [[0, 0]] });
            const brokers = [replica(2, 10, 9), replica(1, 5, 5), replica(3, 14, 12), replica(1, 2, 2)].map((each, index) => (
                { replica: each, divergesAt: null, isInSync: index < 3 }));
            reconcileReports(brokers[0].replica, brokers);
            return brokers.map((broker) => broker.replica.end);
        }"""
    )
    assert ends == [14, 12, 14, 2]


def test_follower_that_reported_later_than_its_leader_does_not_diverge(page: Any) -> None:
    leader = {"epoch": 1, "start": 0, "end": 10, "epochs": [[0, 0], [1, 6]]}
    followers = [{**leader, "end": 14}, {**leader, "end": 4}, {**leader, "end": 14, "epochs": [[0, 0]]}]
    assert page.evaluate("([leader, all]) => all.map((each) => divergence(each, leader))", [leader, followers]) == [None, None, 6]
