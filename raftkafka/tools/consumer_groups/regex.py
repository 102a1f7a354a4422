"""--validate-regex: checks whether a regular expression is valid in RE2 syntax, and gives RE2's error message if not.

The check uses Python's parser, and also rejects the features that RE2 lacks: backreferences, lookahead, lookbehind, possessive quantifiers
and atomic groups.

Sources: the syntax of RE2; its error messages as Apache Kafka 4.3.1's tool prints them.
"""

from __future__ import annotations

import re
import warnings

_PERL_ONLY = re.compile(r"(?<!\\)(?:\\\\)*\((?:\?=|\?!|\?<=|\?<!|\?>|\?P=|\?\(|\?#)")
_REFERENCE = re.compile(r"(?<!\\)(?:\\\\)*\\[1-9]")
_POSSESSIVE = re.compile(r"(?<!\\)(?:\\\\)*[*+?}]\+")

_REASONS = (
    ("missing ), unterminated subpattern", "missing closing )"),
    ("unbalanced parenthesis", "unexpected )"),
    ("unterminated character set", "missing closing ]"),
    ("nothing to repeat", "missing argument to repetition operator"),
    ("multiple repeat", "invalid nested repetition operator"),
    ("bad character range", "invalid character class range"),
    ("bad escape (end of pattern)", "trailing backslash at end of expression"),
    ("bad escape", "invalid escape sequence"),
    ("min repeat greater than max repeat", "invalid repeat count"),
    ("the repetition number is too large", "invalid repeat count"),
    ("bad character in group name", "invalid named capture"),
    ("redefinition of group name", "duplicate capture group name"),
)


def describe_regex(expression: str) -> str:
    """Returns the message that says whether the expression is valid."""
    syntax_error = _syntax_error(expression)
    if syntax_error is None:
        return f"The regular expression `{expression}` is valid."
    return f"The regular expression `{expression}` is invalid: {syntax_error}."


def _syntax_error(expression: str) -> str | None:
    if _PERL_ONLY.search(expression):
        return "invalid or unsupported Perl syntax"
    if _REFERENCE.search(expression):
        return "invalid escape sequence"
    if _POSSESSIVE.search(expression):
        return "invalid nested repetition operator"
    try:
        with warnings.catch_warnings():
            warnings.simplefilter("ignore")
            re.compile(re.sub(r"\\([pP]\{\^?\w+\}|[pP]\w|Q.*?(?:\\E|$)|z|C)", ".", expression))
    except (re.error, OverflowError, RecursionError) as error:
        return next((ours for theirs, ours in _REASONS if str(error).startswith(theirs)), "invalid or unsupported Perl syntax")
    return None
