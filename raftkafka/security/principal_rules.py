"""Maps the subject of a client certificate to a principal with `ssl.principal.mapping.rules`.

The first rule whose expression matches the whole subject wins. If no rule matches, the client has no principal. `RULE:regex/replacement/`
may end with `L` or `U` to change the case of the result, and `DEFAULT` keeps the subject. Expressions and replacements have Java's syntax.

Source: KIP-371.
"""

from __future__ import annotations

import re

import attrs

from raftkafka.base.java_text import trim
from raftkafka.security.java_regex import JavaRegex, RegexError, compile_java_regex

MAX_SUBJECT_LENGTH = 1_024
"""The longest subject that an expression is applied to. A client chooses its subject, and some expressions need polynomial time."""

_RULE = re.compile(r"\s*+(?:(DEFAULT)|RULE:((?:\\.|[^\\/])*+)/((?:\\.|[^\\/])*+)/([LU]?))?\s*+(?:,|\Z)", re.ASCII)
_REPLACEMENT_PART = re.compile(r"\\(?P<escaped>.)|\$\{(?P<name>[^}$]*)\}|\$(?P<number>[0-9]+)|.", re.DOTALL)


class RuleError(ValueError):
    """The rules are invalid."""


@attrs.frozen
class _Rule:
    expression: JavaRegex | None
    replacement: tuple[str | int, ...] = ()
    """Literal text and group numbers."""
    case: str = ""

    def apply(self, name: str) -> str | None:
        if self.expression is None:
            return name
        pattern = self.expression.pattern
        if pattern.fullmatch(name) is None:
            return None
        # Kafka replaces every match of a new search. For an expression without ^ and $, that can differ from the full match.
        result, copied, position = [], 0, 0
        while position <= len(name) and (match := pattern.search(name, position)) is not None:
            result.append(name[copied : match.start()])
            result += [part if isinstance(part, str) else match[part] or "" for part in self.replacement]
            copied, position = match.end(), max(match.end(), match.start() + 1)
        text = "".join(result) + name[copied:]
        return text.lower() if self.case == "L" else text.upper() if self.case == "U" else text


@attrs.frozen
class PrincipalRules:
    """The rules in their order."""

    rules: tuple[_Rule, ...]

    @classmethod
    def parse(cls, text: str) -> PrincipalRules:
        """Parses comma-separated rules and skips empty ones. Raises `RuleError`."""
        text, rules, position = trim(text), [], 0
        while position < len(text):
            found = _RULE.match(text, position)
            if found is None:
                raise RuleError(f"{text[position:]!r} is neither DEFAULT nor RULE:expression/replacement/ with an optional L or U.")
            default, expression, replacement, case = found.groups()
            if default:
                rules.append(_Rule(None))
            elif expression is not None:
                rules.append(_rule(expression, replacement, case))
            position = found.end()
        return cls(tuple(rules))

    def principal_of(self, name: str) -> str | None:
        """Returns the principal's name without `User:`, or None when no rule matches."""
        for rule in self.rules:
            if rule.expression is not None and len(name) > MAX_SUBJECT_LENGTH:
                return None  # not skipped, because a later rule could give another principal than in Kafka
            result = rule.apply(name)
            if result is not None:
                return result
        return None


def _rule(expression: str, replacement: str, case: str) -> _Rule:
    try:
        regex = compile_java_regex(expression)
    except RegexError as error:
        raise RuleError(f"the regular expression {expression!r} cannot be used: {error}.") from None
    parts: list[str | int] = []
    for part in _REPLACEMENT_PART.finditer(replacement):
        if part["number"] is not None:
            parts += _numbered_reference(part["number"], regex)
        elif part["name"] in regex.names:
            parts.append(regex.names[part["name"]])
        elif part[0].startswith("$"):
            raise RuleError(f"{replacement!r} refers to a group that {expression!r} does not have. Write \\$ for a dollar sign.")
        else:
            parts.append(part["escaped"] or part[0])
    return _Rule(regex, tuple(parts), case)


def _numbered_reference(digits: str, regex: JavaRegex) -> list[str | int]:
    """Reads as many digits as name a group. If none does, Kafka keeps the reference as text, unless the expression has no groups."""
    groups = regex.pattern.groups
    length = 0
    while length < len(digits) and int(digits[: length + 1]) <= groups:
        length += 1
    if length:
        return [int(digits[:length]), digits[length:]]
    if not groups:
        raise RuleError(f"${digits} refers to a group that {regex.source!r} does not have.")
    return [f"${digits}"]
