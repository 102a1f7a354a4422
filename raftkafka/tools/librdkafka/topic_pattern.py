r"""Translates a Java topic pattern to the POSIX extended syntax of librdkafka, which lacks `\d`, `(?:...)` and other features.

A construct without an equivalent raises `UsageError` instead of matching the wrong topics. As in Java, a pattern must match the whole name,
so lazy and possessive quantifiers are treated as plain ones.

Sources: java.util.regex.Pattern; POSIX.1, 9.4 (extended regular expressions).
"""

from __future__ import annotations

import re

from raftkafka.tools.errors import UsageError

_CLASSES = {"d": "0-9", "w": "A-Za-z0-9_", "s": " \t"}
_TOKEN = re.compile(
    r"""
      \\Q(?P<quoted>.*?)(?:\\E|$)
    | \\(?P<escaped>.)
    | (?P<group>\(\?)(?P<kind>:|.)
    | (?P<quantifier>[*+?]|\{\d+(?:,\d*)?\})[?+]
    | (?P<bracket>\[\^?\]?(?:\\.|[^\]\\])*\])
    | (?P<other>.)
    """,
    re.VERBOSE | re.DOTALL,
)


def subscription_of(pattern: str) -> str:
    """Returns the librdkafka subscription for a Java pattern. Raises `UsageError` if the pattern cannot be translated."""
    subscription = f"^({''.join(_translated(token) for token in _TOKEN.finditer(pattern))})$"
    try:
        re.compile(subscription)
    except re.error:
        raise UsageError(f"{pattern} is not a valid regular expression.") from None
    return subscription


def _translated(token: re.Match[str]) -> str:
    if token["quoted"] is not None:
        return "".join(_literal(each) for each in token["quoted"])
    if token["escaped"] is not None:
        return _escaped(token["escaped"])
    if token["group"] is not None:
        if token["kind"] != ":":
            raise UsageError(f"(?{token['kind']} in a topic pattern is not supported by this tool.")
        return "("
    if token["quantifier"] is not None:
        return token["quantifier"]
    if token["bracket"] is not None:
        return re.sub(r"\\(.)", lambda found: _in_brackets(found[1]), token["bracket"])
    return token["other"]


def _escaped(letter: str) -> str:
    if letter in _CLASSES:
        return f"[{_CLASSES[letter]}]"
    if letter.lower() in _CLASSES:
        return f"[^{_CLASSES[letter.lower()]}]"
    if letter.isalnum():
        raise UsageError(f"\\{letter} in a topic pattern is not supported by this tool.")
    return _literal(letter)


def _in_brackets(letter: str) -> str:
    if letter in _CLASSES:
        return _CLASSES[letter]
    if letter.isalnum() or letter in "]^-":
        raise UsageError(f"\\{letter} in brackets in a topic pattern is not supported by this tool.")
    return letter


def _literal(character: str) -> str:
    return character if character.isalnum() or character in "_-" else f"\\{character}"
