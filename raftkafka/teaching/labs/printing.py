"""Makes the texts of students safe to print."""

from __future__ import annotations


def printable(text: str) -> str:
    """Escapes control characters other than line breaks, so that a student's text cannot control the lecturer's terminal."""
    return "".join(each if each.isprintable() or each == "\n" else repr(each)[1:-1] for each in text)
