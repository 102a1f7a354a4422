"""Makes the texts of users, clients and students safe for a terminal or an XML file."""

from __future__ import annotations


def printable(text: str, *, keep: str = "") -> str:
    """Replaces control characters and other invisible characters by their Python escapes, except those in `keep`."""
    if text.isprintable():
        return text
    return "".join(character if character.isprintable() or character in keep else ascii(character)[1:-1] for character in text)


def printable_lines(text: str) -> str:
    """Like `printable`, but keeps the line breaks."""
    return printable(text, keep="\n")
