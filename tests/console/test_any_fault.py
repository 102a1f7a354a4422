"""The console's dialog for all faults and scenarios."""

from __future__ import annotations

import shlex
from typing import Any

from tests.console.browser import NEEDS_BROWSER, Running, click, dialog_of, expect, submit

pytestmark = NEEDS_BROWSER


def test_any_fault_can_be_injected_from_the_page_and_by_its_command(cluster: Running, page: Any) -> None:
    page.goto("/#/overview")
    click(page, "More faults")
    click(page, "All faults and scenarios")
    kinds = page.get_by_label("Fault or scenario")
    kinds.select_option("zone-outage")
    expect(dialog_of(page).locator(".command code")).to_contain_text(" zone-outage")
    expect(page.get_by_label("Duration in seconds")).to_have_count(0)
    assert "drop-response" not in kinds.locator("option").all_inner_texts()
    kinds.select_option("kill")
    page.get_by_label("Fault, target and amount").fill("kill n2")
    page.get_by_label("Duration in seconds").fill("0")
    (pid_file,) = cluster.home.glob("*/node2/pid")
    pids = [pid_file.read_text()]
    shown = shlex.split(dialog_of(page).locator(".command code").inner_text())
    cluster.command(*shown[shown.index("inject") :])
    pids.append(pid_file.read_text())
    submit(page)
    expect(page.get_by_text("You injected: kill n2")).to_be_visible(timeout=120_000)
    assert len({*pids, pid_file.read_text()}) == 3
