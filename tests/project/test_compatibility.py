"""Tests that docs/reference/compatibility.md lists the public interfaces, so that none can be removed unnoticed.

Run this module with `python -m` to update the page.
"""

from __future__ import annotations

from pathlib import Path

from tests.project.public_interfaces import interfaces_markdown

PAGE = Path(__file__).parents[2] / "docs" / "reference" / "compatibility.md"


def test_page_lists_the_current_public_interfaces() -> None:
    assert interfaces_markdown() in PAGE.read_text(), f"{PAGE} is out of date. Run: make references"


if __name__ == "__main__":
    introduction, _, _ = PAGE.read_text(encoding="utf-8").partition("### `make`")
    PAGE.write_text(f"{introduction}{interfaces_markdown()}\n", encoding="utf-8")
