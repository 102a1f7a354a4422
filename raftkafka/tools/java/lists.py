"""Splits lists like Java's String.split: trailing empty items are dropped, and an empty text gives one empty item."""

from __future__ import annotations


def split(text: str, separator: str = ",") -> list[str]:
    """Splits a text, so that `a,b,,` gives `a` and `b`."""
    items = text.split(separator)
    while len(items) > 1 and not items[-1]:
        items.pop()
    return items if items != [""] or not text else []
