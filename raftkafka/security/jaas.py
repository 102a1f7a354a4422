"""Parses `sasl.jaas.config`: one login module, a control flag, and options. A JAAS file has named sections of such entries.

    org.apache.kafka.common.security.plain.PlainLoginModule required username="admin" password="a" user_alice="b";

Invariants
- The text is only data. No class is loaded by its name, and only Kafka's three login modules are accepted (CVE-2025-27818).
- An error gives a position and never quotes the text, because a misplaced quote turns part of a password into an option name.

Source: Kafka splits the text with java.io.StreamTokenizer, whose documentation defines the words, strings and comments used here.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import NamedTuple

import attrs

_SECURITY = "org.apache.kafka.common.security."
MECHANISMS_OF_MODULE: Mapping[str, tuple[str, ...]] = {
    f"{_SECURITY}plain.PlainLoginModule": ("PLAIN",),
    f"{_SECURITY}scram.ScramLoginModule": ("SCRAM-SHA-256", "SCRAM-SHA-512"),
    f"{_SECURITY}oauthbearer.OAuthBearerLoginModule": ("OAUTHBEARER",),
}
_FLAGS = ("REQUIRED", "REQUISITE", "SUFFICIENT", "OPTIONAL")
_USER = "user_"
_TOKEN = re.compile(
    r"""
      (?P<skipped> [\x00-\x20]+ | /\*.*?(?:\*/|\Z) | /[^\r\n]* )
    | (?P<word> (?:[A-Za-z_$]|[^\x00-\x9f]) (?:[A-Za-z0-9_$.-]|[^\x00-\x9f])*+ )
    | " (?P<double> (?:\\.|[^"\\\r\n])*+ ) "?
    | ' (?P<single> (?:\\.|[^'\\\r\n])*+ ) '?
    | .
    """,
    re.VERBOSE | re.DOTALL,
)
_ESCAPE = re.compile(r"\\(?:([0-3][0-7]{0,2}|[4-7][0-7]?)|(.))", re.DOTALL)
_ESCAPED = {"a": "\a", "b": "\b", "f": "\f", "n": "\n", "r": "\r", "t": "\t", "v": "\v"}


class JaasError(ValueError):
    """The JAAS config is invalid. The message never contains an option."""


@attrs.frozen
class JaasConfig:
    """A login module and its options."""

    module: str
    options: Mapping[str, str] = attrs.field(repr=False)

    @property
    def users(self) -> dict[str, str]:
        """The passwords of the users that a broker accepts with PLAIN (`user_<name>`)."""
        return {key.removeprefix(_USER): value for key, value in self.options.items() if key.startswith(_USER)}


@attrs.frozen
class JaasEntry:
    """An entry of a JAAS file. `text` has the form that `parse_jaas` takes."""

    module: str
    text: str = attrs.field(repr=False)
    has_placeholder: bool
    """Whether an option contains `${...}`, which Java replaces with a system property in a file only."""


class _Token(NamedTuple):
    position: int
    text: str | None = None
    """A word, or the content of a quoted string."""
    symbol: str | None = None


def parse_jaas(text: str, *, mechanism: str, is_client: bool = False) -> JaasConfig:
    """Parses a JAAS config and checks that its login module supports the mechanism. Raises `JaasError`."""
    tokens, end = _tokens(text), _Token(len(text))
    module, flag = next(tokens, end).text, next(tokens, end).text
    if module is None or flag is None or flag.upper() not in _FLAGS:
        raise JaasError(f"it must begin with a module and a flag, for example: {module_of(mechanism)} required ...;")
    # Java has a built-in PLAIN client, which also works with the credentials of the SCRAM module.
    lends_credentials = is_client and mechanism == "PLAIN" and module == module_of("SCRAM-SHA-256")
    if mechanism not in MECHANISMS_OF_MODULE.get(module, ()) and not lends_credentials:
        named = module if module.endswith("LoginModule") else "the first word"
        raise JaasError(f"{named} is not the module of {mechanism}. Write {module_of(mechanism)}.")
    options: dict[str, str] = {}
    while (name := next(tokens, end)).symbol != ";":
        if name is end:
            raise JaasError("the ; at the end is missing. Check also that every quote is closed.")
        equals, value = next(tokens, end), next(tokens, end)
        if name.text is None or equals.symbol != "=" or value.text is None:
            raise JaasError(
                f'expected name="value" at character {name.position + 1}. Put the value in quotes, '
                "and the name too if it has characters other than letters, digits and _ . - $."
            )
        options[name.text] = value.text
    if (extra := next(tokens, None)) is not None:
        raise JaasError(f"unexpected text after the ; at character {extra.position + 1}. Only one login module is allowed.")
    return JaasConfig(module, options)


def parse_jaas_file(text: str) -> dict[str, list[JaasEntry]]:
    """Returns the entries of each section of a JAAS file, without checking their options. Raises `JaasError`."""
    tokens, end = _tokens(text), _Token(len(text))
    sections: dict[str, list[JaasEntry]] = {}
    while (name := next(tokens, end)) is not end:
        if name.symbol == ";":
            continue
        if name.text is None or name.text in sections or next(tokens, end).symbol != "{":
            raise JaasError(f"expected a new section name and {{ at character {name.position + 1}")
        entries = sections[name.text] = []
        while (module := next(tokens, end)).symbol != "}":
            if module.symbol == ";":
                continue
            has_placeholder = False
            while (token := next(tokens, end)).symbol != ";":
                if token is end or token.symbol in ("{", "}"):
                    raise JaasError(f"a ; or }} is missing before character {token.position + 1}")
                has_placeholder |= "${" in (token.text or "")
            entries.append(JaasEntry(module.text or "", text[module.position : token.position + 1], has_placeholder))
    return sections


def module_of(mechanism: str) -> str:
    """Returns the login module of a mechanism."""
    return next((module for module, mechanisms in MECHANISMS_OF_MODULE.items() if mechanism in mechanisms), "")


def _tokens(text: str) -> Iterator[_Token]:
    for match in _TOKEN.finditer(text):
        if match.lastgroup == "word":
            yield _Token(match.start(), text=match[0])
        elif match.lastgroup in ("double", "single"):
            yield _Token(match.start(), text=_ESCAPE.sub(_unescape, match[match.lastgroup]))
        elif match.lastgroup is None:
            yield _Token(match.start(), symbol=match[0])


def _unescape(match: re.Match[str]) -> str:
    octal, character = match.groups()
    return chr(int(octal, 8)) if octal else _ESCAPED.get(character, character)
