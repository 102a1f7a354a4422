"""`site --hide-solutions` leaves the answers to the labs out of the source pages."""

from __future__ import annotations

import html
import inspect

import pytest

from raftkafka.decisions.table import STANDARD_DECISIONS
from raftkafka.teaching.course import course
from raftkafka.teaching.labs.contracts import CONTRACTS
from raftkafka.teaching.site.texts import source_pages

pytestmark = pytest.mark.slow


def test_no_page_shows_a_lab_function_although_pages_show_whole_files() -> None:
    lessons = course(None)
    shown, hidden = source_pages(lessons), source_pages(lessons, hide_solutions=True)
    assert shown.keys() == hidden.keys()
    shown_text, hidden_text = (
        html.unescape("".join(page for name, page in each.items() if "decisions" in name)) for each in (shown, hidden)
    )
    for name in CONTRACTS:
        body = inspect.getsource(getattr(STANDARD_DECISIONS, name)).partition('"""')[2]
        lines = [line for line in body.splitlines() if len(line.strip()) > 25]
        assert all(line in shown_text for line in lines) and not any(line in hidden_text for line in lines)
        assert f"def {name}(" in hidden_text
    assert "return frozenset((*isr, *proposed_isr))" in hidden_text
