r"""Compiles Java regular expressions, for principal mapping rules and the allowlist of the env config provider.

Java's dialect differs from Python's in ways that change who matches: `\w` and `(?i)` are ASCII only, classes can be nested and intersected,
and `[\w-.]` is valid. So every character class is translated to explicit ranges, and syntax that is not understood is rejected.

RE2 runs the result in linear time. Only an expression that needs backtracking (such as lookaround or a backreference) runs on `re`.

Source: the documentation of java.util.regex.Pattern.
"""

from __future__ import annotations

import functools
import itertools
import re
import sys
import unicodedata
from collections.abc import Iterable, Mapping
from typing import Any

import attrs

from raftkafka.base.patterns import InvalidPattern, compile_re2

Ranges = list[tuple[int, int]]
"""Sorted, disjoint and inclusive ranges of code points."""

_POSIX = {
    "Lower": "az", "Upper": "AZ", "Alpha": "AZaz", "Digit": "09", "Alnum": "09AZaz", "Punct": "!/:@[`{~", "Graph": "!~", "Print": " ~",
    "Blank": "\t\t  ", "Cntrl": "\0\x1f\x7f\x7f", "XDigit": "09AFaf", "Space": "\t\r  ", "ASCII": "\0\x7f",
}  # fmt: skip
"""Each pair of characters is the first and the last of a range."""
_SHORTHANDS = {
    "d": "09",
    "w": "09AZ__az",
    "s": "\t\r  ",
    "h": "\t\t  \xa0\xa0\u1680\u1680\u180e\u180e\u2000\u200a\u202f\u202f\u205f\u205f\u3000\u3000",
    "v": "\n\r\x85\x85\u2028\u2029",
}
_LINE_ENDS = "\n\n\r\r\x85\x85\u2028\u2029"
_CONTROLS = {"t": "\t", "n": "\n", "r": "\r", "f": "\f", "a": "\a", "e": "\x1b"}
_ANCHORS = {"^": r"\A", r"\A": r"\A", "$": r"\Z", r"\Z": r"\Z", r"\z": r"\Z", r"\b": r"\b", r"\B": r"\B"}


class RegexError(ValueError):
    """The expression is invalid, or uses syntax that is not supported."""


@attrs.frozen
class JavaRegex:
    """A compiled expression. `pattern` has the interface of `re.Pattern`, and `names` maps group names to numbers."""

    pattern: Any = attrs.field(eq=False)
    source: str
    names: Mapping[str, int] = attrs.field(eq=False)


def compile_java_regex(source: str) -> JavaRegex:
    """Compiles an expression. Raises `RegexError`."""
    quoted = re.sub(r"\\Q(.*?)(?:\\E|\Z)|\\.", _without_quoting, source, flags=re.DOTALL)
    translator = _Translator(quoted)
    try:
        parts = translator.translate()
        try:
            pattern = compile_re2("".join(r"\z" if part == r"\Z" else part for part in parts))
        except InvalidPattern:
            pattern = re.compile("".join(parts))
    except re.error as error:
        raise RegexError(error.msg) from None
    except (RecursionError, OverflowError):
        raise RegexError("it is too large") from None
    return JavaRegex(pattern, source, translator.names)


def _without_quoting(match: re.Match[str]) -> str:
    return match[0] if match[1] is None else "".join(f"\\x{{{ord(each):x}}}" for each in match[1])


@attrs.define(eq=False)
class _Translator:
    """Reads a Java expression from left to right and writes syntax that RE2 and `re` share."""

    text: str
    position: int = 0
    flags: frozenset[str] = frozenset()
    outer_flags: list[frozenset[str]] = attrs.field(factory=list)
    groups: int = 0
    names: dict[str, int] = attrs.field(factory=dict)

    def translate(self) -> list[str]:
        parts = []
        while self.position < len(self.text):
            parts.append(self._next_part())
        return parts

    def _take(self, pattern: str) -> re.Match[str] | None:
        match = re.compile(pattern, re.DOTALL).match(self.text, self.position)
        if match is not None:
            self.position = match.end()
        return match

    def _next_part(self) -> str:
        if match := self._take(r"\||(?:[*+?]|\{[0-9]+(?:,[0-9]*)?\})[?+]?"):
            return match[0]
        if match := self._take(r"[$^]|\\[AZzbB]"):
            return _ANCHORS[match[0]]
        if self._take(r"\("):
            return self._open_group()
        if self._take(r"\)"):
            self.flags = self.outer_flags.pop() if self.outer_flags else self.flags
            return ")"
        if match := self._take(r"\\([1-9])|\\k<(\w+)>"):
            if match[2] is not None and match[2] not in self.names:
                raise RegexError(f"there is no group named {match[2]}")
            return f"(?{'ai' if 'i' in self.flags else ''}:\\{self.names[match[2]] if match[2] else match[1]})"
        if self._take(r"\."):
            return _written(_complement([] if "s" in self.flags else _pairs(_LINE_ENDS)))
        if self._take(r"\{"):
            raise RegexError("a { must begin a repetition such as {2,3}")
        return _written(self._class_item(in_class=False))

    def _open_group(self) -> str:
        if match := self._take(r"\?([isu]*)(?:-([isu]*))?([:)])"):
            if match[3] == ":":
                self.outer_flags.append(self.flags)
            self.flags = (self.flags | set(match[1])) - set(match[2] or "")
            return "(?:" if match[3] == ":" else ""
        self.outer_flags.append(self.flags)
        if match := self._take(r"\?(?:[=!>]|<[=!])"):
            return f"({match[0]}"
        self.groups += 1
        if match := self._take(r"\?<([A-Za-z][A-Za-z0-9]*)>"):
            if self.names.setdefault(match[1], self.groups) != self.groups:
                raise RegexError(f"two groups are named {match[1]}")
        elif match := self._take(r"\?.?"):
            raise RegexError(f"({match[0]} is not supported")
        return "("

    def _class(self) -> Ranges:
        """Reads the rest of `[...]`."""
        negated = self._take(r"\^") is not None
        operands: list[Ranges] = [self._class_item(in_class=True)]
        while not self._take(r"\]"):
            if self._take("&&"):
                operands.append([])
            else:
                operands[-1] += self._class_item(in_class=True)
        excluded = _merged(each for operand in operands if operand for each in _complement(_merged(operand)))
        return excluded if negated else _complement(excluded)

    def _class_item(self, *, in_class: bool) -> Ranges:
        if self._take(r"\["):
            return self._class()
        if match := self._take(r"\\([dwshvDWSHV])"):
            ranges = _pairs(_SHORTHANDS[match[1].lower()])
            return _complement(ranges) if match[1].isupper() else ranges
        if match := self._take(r"\\([pP])(?:\{([^}]*)\}|(\w))"):
            ranges = self._property(match[2] or match[3] or "")
            return _complement(ranges) if match[1] == "P" else ranges
        first = last = self._character()
        if in_class and self._take(r"-(?![\[\]])"):
            last = self._character()
        if last < first:
            raise RegexError(f"the range {chr(first)}-{chr(last)} is reversed")
        return self._in_both_cases(first, last) if "i" in self.flags else [(first, last)]

    def _property(self, name: str) -> Ranges:
        ignores_case = "i" in self.flags
        if name in _POSIX:
            return _pairs(_POSIX["Alpha" if ignores_case and name in ("Lower", "Upper") else name])
        category = name.removeprefix("Is")
        wanted = ("Lu", "Ll", "Lt") if ignores_case and category in ("Lu", "Ll", "Lt") else (category,)
        ranges = _merged(each for key, found in _categories().items() if category and key.startswith(wanted) for each in found)
        if not ranges:
            raise RegexError(f"\\p{{{name}}} is not supported. Use a POSIX class such as Alnum, or a Unicode category such as L")
        return ranges

    def _character(self) -> int:
        if match := self._take(r"\\(?:x([0-9a-fA-F]{2})|x\{0*(10[0-9a-fA-F]{4}|[0-9a-fA-F]{1,5})\}|u([0-9a-fA-F]{4}))"):
            return int(match[1] or match[2] or match[3], 16)
        if match := self._take(r"\\0([0-3][0-7]{2}|[0-7]{1,2})"):
            return int(match[1], 8)
        if match := self._take(r"\\([A-Za-z0-9])"):
            if match[1] not in _CONTROLS:
                raise RegexError(f"{match[0]} is not supported here")
            return ord(_CONTROLS[match[1]])
        if match := self._take(r"\\(.)|([^\\])"):
            return ord(match[1] or match[2])
        raise RegexError("it ends inside a character class or after a backslash")

    def _in_both_cases(self, first: int, last: int) -> Ranges:
        limit = sys.maxunicode if "u" in self.flags else 0x7F
        others = (chr(code).swapcase() for code in range(first, min(last, limit) + 1))
        return _merged([(first, last), *((ord(other), ord(other)) for other in others if len(other) == 1)])


@functools.cache
def _categories() -> dict[str, Ranges]:
    categories: dict[str, Ranges] = {}
    first = 0
    for category, run in itertools.groupby(map(unicodedata.category, map(chr, range(sys.maxunicode + 1)))):
        count = len(list(run))
        categories.setdefault(category, []).append((first, first + count - 1))
        first += count
    return categories


def _pairs(text: str) -> Ranges:
    return [(ord(first), ord(last)) for first, last in zip(text[::2], text[1::2], strict=True)]


def _merged(ranges: Iterable[tuple[int, int]]) -> Ranges:
    merged: Ranges = []
    for first, last in sorted(ranges):
        if merged and first <= merged[-1][1] + 1:
            merged[-1] = (merged[-1][0], max(last, merged[-1][1]))
        else:
            merged.append((first, last))
    return merged


def _complement(ranges: Ranges) -> Ranges:
    firsts = [0, *(last + 1 for _, last in ranges)]
    lasts = [*(first - 1 for first, _ in ranges), sys.maxunicode]
    return [(first, last) for first, last in zip(firsts, lasts, strict=True) if first <= last]


def _written(ranges: Ranges) -> str:
    """Writes a character class, negated where that is smaller. Surrogates are left out, because RE2 takes UTF-8."""
    is_negated = bool(ranges) and ranges[-1][1] == sys.maxunicode
    unlisted = _merged([*(ranges if is_negated else _complement(ranges)), (0xD800, 0xDFFF)])
    items = "".join(f"{_literal(first)}-{_literal(last)}" for first, last in _complement(unlisted))
    if not items:
        return r"[\s\S]" if is_negated else r"[^\s\S]"
    return f"[^{items}]" if is_negated else f"[{items}]"


def _literal(code: int) -> str:
    return f"\\x{code:02x}" if code < 0x80 else chr(code)
