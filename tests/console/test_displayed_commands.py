"""Runs every command that the console displays in a shell, against a secured cluster, and checks its effect on the page.

The buttons of the Security view are tested here too, because that view needs a secured cluster.
"""

from __future__ import annotations

import contextlib
import os
import re
import select
import signal
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from raftkafka.cluster.security.securing import http_password
from tests.console.browser import MARKUP, NAME, NEEDS_BROWSER, Running, click, dialog_of, expect, row_of, running_cluster, submit

pytestmark = [*NEEDS_BROWSER, pytest.mark.long]

AWKWARD = f"-it's $HOME {MARKUP}"
"""A name that needs quoting in a shell and escaping in HTML, and that looks like an option."""


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Running]:
    with running_cluster(tmp_path_factory.mktemp("clusters"), "--secure") as running:
        running.password = http_password(running.home / NAME)
        yield running


class Terminal:
    """Runs the commands on a page."""

    def __init__(self, page: Any, cluster: Running) -> None:
        self._page = page
        self._environment = {**cluster.environment, "PASSWORD": "a-secret"}

    def run(self, command: str) -> str:
        done = subprocess.run(command, shell=True, env=self._environment, capture_output=True, text=True, timeout=120, check=False)
        assert done.returncode == 0, f"{command}\n{done.stdout}{done.stderr}"
        return done.stdout

    def run_shown(self, tool: str) -> str:
        """Runs the command of this tool that the view shows."""
        return self.run(self._page.locator("#view .command code", has_text=tool).inner_text())

    def run_dialog(self) -> str:
        """Cancels the dialog and runs its command instead."""
        code = dialog_of(self._page).locator(".command code")
        expect(code).to_be_visible()
        command = code.inner_text()
        click(self._page, "Cancel")
        return self.run(command)

    def first_line(self, tool: str) -> str:
        """Runs a command that does not exit by itself, and returns the first line of its output."""
        command = self._page.locator("#view .command code", has_text=tool).inner_text()
        with subprocess.Popen(
            command, shell=True, env=self._environment, stdout=subprocess.PIPE, text=True, start_new_session=True
        ) as process:
            try:
                assert process.stdout is not None and select.select([process.stdout], [], [], 120)[0], command
                return process.stdout.readline()
            finally:
                with contextlib.suppress(ProcessLookupError):
                    os.killpg(process.pid, signal.SIGKILL)


@pytest.fixture
def terminal(page: Any, cluster: Running) -> Terminal:
    return Terminal(page, cluster)


def fill(page: Any, **values: str) -> None:
    """Fills the fields of the dialog whose labels begin with these words."""
    for label, value in values.items():
        control = dialog_of(page).get_by_label(re.compile(f"^{label.replace('_', ' ')}")).first
        (control.select_option if control.evaluate("(element) => element.tagName") == "SELECT" else control.fill)(value)


def test_every_tool_that_the_pages_name_is_run_here() -> None:
    sources = "".join(path.read_text(encoding="utf-8") for path in (Path(__file__).parents[2] / "raftkafka/console/pages").rglob("*.js"))
    assert {name for name in re.findall(r'"(kafka-[a-z-]+)"', sources) if name != "kafka-cluster"} == {
        f"kafka-{name}"
        for name in (
            *("acls", "configs", "console-consumer", "consumer-groups", "delete-records", "log-dirs", "metadata-quorum"),
            *("reassign-partitions", "share-groups", "topics", "transactions"),
        )
    }


def test_topic_and_group_commands(page: Any, terminal: Terminal) -> None:
    page.goto("/#/topics")
    click(page, "Create topic")
    fill(page, Topic="a.b", Partitions="", Replication="2")
    click(page, "Add config")
    fill(page, Config="retention.ms", Value="-1")
    terminal.run_dialog()
    click(page, "Create topic")
    fill(page, Topic="a-b", Partitions="1")
    submit(page)
    page.goto("/#/topics/a.b")
    expect(page.locator("h2")).to_have_text("Topics / a.b")
    described = terminal.run_shown("kafka-topics")
    assert "retention.ms=-1" in described and "a-b" not in described
    click(page, "Add partitions")
    fill(page, New="4")
    terminal.run_dialog()
    expect(page.locator(".chips")).to_have_count(4)
    assert len(page.request.get("/api/topic?name=a-b").json()["partitions"]) == 1

    page.goto("/#/topics/a.b/messages")
    for value in ("first", "second"):
        click(page, "Produce")
        fill(page, Value=value, Partition="0")
        submit(page)
    assert terminal.first_line("kafka-console-consumer") == "first\n"
    page.get_by_label("Partition", exact=True).select_option("0")
    page.get_by_label("Isolation level").select_option("read_committed")
    page.get_by_label("Start position").select_option("offset")
    page.get_by_label("Offset", exact=True).fill("1")
    click(page, "Search")
    assert terminal.first_line("--offset 1") == "second\n"

    token = {"x-console-token": page.request.get("/api/session").json()["token"]}
    new_group = {"group": AWKWARD, "to": "to-latest", "topic": "a.b", "execute": True}
    assert page.request.post("/api/groups/reset", data=new_group, headers=token).ok
    page.goto("/#/groups")
    page.get_by_role("link", name=AWKWARD).click()
    assert AWKWARD in terminal.run_shown("kafka-consumer-groups")
    for reset in ("to-datetime", "by-duration", "to-offset", "to-earliest"):
        click(page, "Reset offsets")
        fill(page, Reset_to=reset)
        assert "NEW-OFFSET" in terminal.run_dialog()
    click(row_of(page, "a.b-0"), "Reset")
    fill(page, Reset_to="shift-by", Value="-1")
    click(page, "Preview")
    expect(dialog_of(page)).to_contain_text("--execute")
    assert page.request.post("/api/groups/reset", data={**new_group, "to": "to-earliest"}, headers=token).ok
    terminal.run_dialog()  # commits what Preview has shown, although the offset that it shifted has changed
    expect(page.locator('td[data-label="Committed offset"]').first).to_have_text("1")
    click(page, "Delete group")
    assert "was successful" in terminal.run_dialog()

    page.goto("/#/topics/a.b")
    click(page, "Delete records")
    fill(page, First_offset="1", Partition="0")
    terminal.run_dialog()
    expect(page.locator('td[data-label="Start offset"]').first).to_have_text("1")
    click(page, "Delete topic")
    terminal.run_dialog()
    page.goto("/#/topics")
    expect(page.get_by_role("link", name=re.compile("^a.b$"))).to_have_text(["a-b"])


def test_command_selects_exactly_its_name_or_is_not_shown(page: Any, terminal: Terminal) -> None:
    name = "a\tb\r\x1b[2J\u202e'c"
    quoted, with_nul = page.evaluate(
        """async (name) => {
            const { tool } = await import("./commands.js");
            return [name, "a\\0b"].map((each) => tool("kafka-consumer-groups", ["--group", each]));
        }""",
        name,
    )
    assert quoted.isascii() and quoted.isprintable() and with_nul is None
    assert bytes.fromhex(terminal.run(f"printf %s {quoted.partition('--group')[2]} | od -An -tx1")) == name.encode()

    # The tools would read these names as those of the ACL of `orders` and of the default quota.
    acl = {"principal": "User:a", "type": "TOPIC", "name": " orders", "pattern": "LITERAL", "operation": "READ", "permission": "ALLOW"}
    page.route("**/api/acls", lambda route: route.fulfill(json={"enabled": True, "acls": [{**acl, "host": "*"}]}))
    page.route("**/api/quotas", lambda route: route.fulfill(json=[{"entity": {"client-id": ""}, "values": {"producer_byte_rate": 1}}]))
    for tab in ("acls", "quotas"):
        page.goto(f"/#/security/{tab}")
        expect(page.locator(".tabs [aria-current]")).to_have_attribute("href", f"#/security/{tab}")
        click(page, "Delete")
        expect(dialog_of(page)).to_be_visible()
        expect(dialog_of(page).locator(".command")).to_have_count(0)


def test_config_commands(page: Any, terminal: Terminal) -> None:
    page.goto("/#/topics")
    click(page, "Create topic")
    fill(page, Topic="configured")
    submit(page)
    page.get_by_role("link", name="Configs").click()
    for name, value in (("cleanup.policy", "compact,delete"), ("leader.replication.throttled.replicas", "0:1,0:2")):
        click(row_of(page, name), "Edit")
        fill(page, Value=value)
        terminal.run_dialog()
    assert re.search("(?s)cleanup.policy=compact,delete .*replicas=0:1,0:2 ", terminal.run_shown("kafka-configs"))
    page.reload()
    click(row_of(page, "cleanup.policy"), "Reset")
    terminal.run_dialog()
    assert "cleanup.policy=delete " in terminal.run_shown("kafka-configs")

    page.goto("/#/brokers/1")
    for name, value, target in (("log.retention.ms", "86400001", "1"), ("max.connections.per.ip.overrides", "[::1]:500", "")):
        click(row_of(page, name), "Edit")
        fill(page, Value=value, Apply_to=target)
        terminal.run_dialog()
    assert re.search(r"(?s)log.retention.ms=86400001 .*overrides=\[::1\]:500 ", terminal.run_shown("kafka-configs"))
    page.reload()
    click(row_of(page, "max.connections.per.ip.overrides"), "Reset")
    terminal.run_dialog()
    assert "[::1]" not in terminal.run_shown("kafka-configs")


def test_describing_commands(page: Any, terminal: Terminal) -> None:
    for place, tool, expected in (
        ("brokers/2/directories", "kafka-log-dirs", '"broker":2'),
        ("transactions", "kafka-transactions", "TransactionalId"),
        ("balance", "kafka-metadata-quorum", "LeaderId"),
        ("balance", " balance ", "broker"),
    ):
        page.goto(f"/#/{place}")
        assert expected in terminal.run_shown(tool).replace("Broker", "broker").replace("BROKER", "broker")


def test_acls_are_edited_by_button_and_by_command(page: Any, terminal: Terminal) -> None:
    page.goto("/#/security/acls")
    rows = row_of(page, f"User:{AWKWARD}")
    for add, delete in ((lambda: submit(page), terminal.run_dialog), (terminal.run_dialog, lambda: submit(page))):
        click(page, "Add ACL")
        fill(page, Principal=f"User:{AWKWARD}", Permission="DENY", Host="127.0.0.1", Resource_name="orders.", Pattern="PREFIXED")
        for operation in ("READ", "DESCRIBE_CONFIGS"):
            dialog_of(page).get_by_label(operation, exact=True).check()
        add()
        page.reload()
        expect(rows).to_have_text([re.compile(f"DENY{name}TOPICorders.prefix127.0.0.1") for name in ("DESCRIBE_CONFIGS", "READ")])
        for left in (1, 0):
            click(rows, "Delete")
            delete()
            page.reload()
            expect(page.get_by_role("button", name="Add ACL")).to_be_visible()
            expect(rows).to_have_count(left)
    click(page, "Add ACL")
    fill(page, Principal="User:operator", Resource_type="CLUSTER")
    dialog_of(page).get_by_label("ALTER", exact=True).check()
    terminal.run_dialog()
    assert "principal=User:operator, host=*, operation=ALTER" in terminal.run_shown("kafka-acls")


def test_users_and_quotas_are_edited_by_button_and_by_command(page: Any, terminal: Terminal) -> None:
    for add, delete in ((lambda: submit(page), terminal.run_dialog), (terminal.run_dialog, lambda: submit(page))):
        page.goto("/#/security/users")
        click(page, "Add user")
        fill(page, User=AWKWARD, Mechanism="SCRAM-SHA-512", Password="a-secret")
        expect(dialog_of(page).locator(".command")).not_to_contain_text("a-secret")
        add()
        assert AWKWARD in terminal.run_shown("kafka-configs")
        page.reload()
        click(row_of(page, AWKWARD), "Delete")
        delete()
        page.reload()
        expect(page.locator("#view .command")).to_be_visible()
        expect(row_of(page, AWKWARD)).to_have_count(0)

        page.goto("/#/security/quotas")
        click(page, "Add quota")
        fill(page, Applies_to="user client-id", Client_id=AWKWARD, Produce_rate="1048576", Request_time="12.5")
        add()
        page.reload()
        expect(page.locator("tbody td:not(.actions)")).to_have_text([f"User: (default), Client id: {AWKWARD}", "1 MiB/s", "12.5 %"])
        click(page, "Edit")
        fill(page, Produce_rate="", Fetch_rate="2048")
        add()
        page.reload()
        expect(page.locator("tbody td.number")).to_have_text(["2 KiB/s", "12.5 %"])
        click(page, "Delete")
        delete()
        page.reload()
        expect(page.locator("#view")).to_contain_text("There are no quotas")


def test_console_does_not_lock_itself_out(page: Any) -> None:
    page.goto("/#/security/users")
    click(page, "Add user")
    fill(page, User="admin", Password="another")
    dialog_of(page).locator("button.primary").click()
    expect(dialog_of(page).locator(".failure")).to_contain_text("would lock it out")


def test_command_of_a_fault_that_ends_by_itself(page: Any, terminal: Terminal) -> None:
    click(page, "More faults")
    click(page, "All faults and scenarios")
    fill(page, Duration="0")
    assert "stall: over" in terminal.run_dialog()
    expect(page.locator(".banner")).to_contain_text("The cluster is healthy")


def test_fault_and_reassignment_commands(page: Any, terminal: Terminal) -> None:
    token = {"x-console-token": page.request.get("/api/session").json()["token"]}
    assert page.request.post("/api/topics/create", data={"name": "moved", "partitions": 1, "replicationFactor": 1}, headers=token).ok
    holder = page.locator(".partition", has_text="moved-0").locator(".chip").inner_text()
    victim = page.locator(".node", has_text="follower").filter(has_not_text=f"Node {holder}").first.locator("header b").inner_text()
    card = page.locator(".node", has=page.locator("header b", has_text=victim))

    def run_button(name: str, state: str) -> None:
        terminal.run(card.get_by_role("button", name=name).get_attribute("title"))
        expect(card.locator("header span")).to_have_text(state)

    for fault in ("Add network latency", "Force out of the ISR", "Drop inbound traffic", "Drop outbound traffic", "Network partition"):
        click(card, "More faults")
        choice = dialog_of(page).get_by_label(re.compile(f"^{fault}"))
        if not choice.count():  # the node has become the controller, which cannot be forced out of the ISR
            click(page, "Cancel")
            continue
        choice.check()
        terminal.run_dialog()
        terminal.run_shown(" heal")
        expect(page.get_by_role("button", name="Restore network")).to_have_count(0)
    for name, state in (("Pause", "paused"), ("Resume", "up"), ("Stop", "down"), ("Start", "up")):
        run_button(name, state)
    expect(page.locator(".banner")).to_contain_text("The cluster is healthy")
    run_button("Pause", "paused")
    expect(page.locator(".node.up", has_text="leader, epoch")).to_be_visible()

    # A reassignment to a paused broker cannot finish, so it can be cancelled.
    page.goto("/#/topics/moved")
    click(page, "Reassign")
    dialog_of(page).get_by_label(victim.replace("Node", "Broker")).check()
    submit(page)
    click(page, "Cancel reassignment")
    terminal.run_dialog()
    expect(page.locator(".chips .chip")).to_have_text([holder])
    page.goto("/#/overview")
    run_button("Kill", "down")
    run_button("Start", "up")
    page.goto("/#/topics/moved")
    click(page, "Reassign")
    dialog_of(page).get_by_label(victim.replace("Node", "Broker")).check()
    terminal.run_dialog()
    expect(page.locator(".chips .chip:not(.out)")).to_have_count(2)
    page.goto("/#/overview")
    expect(page.locator(".banner")).to_contain_text("The cluster is healthy")
    click(card, "More faults")
    dialog_of(page).get_by_label(re.compile("^Wipe disk")).check()
    terminal.run_dialog()
    run_button("Start", "up")
