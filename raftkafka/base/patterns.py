"""Compiles regular expressions that clients send. RE2 matches in linear time, so no expression can stall the node's only thread."""

from __future__ import annotations

from typing import Any

from raftkafka.base.errors import ApiError, ErrorCode


class InvalidPattern(ValueError):
    """RE2 has rejected an expression. The message is its reason, which a colon and the offending part may follow."""


def compiled_pattern(pattern: str | bytes, *, named: str) -> Any:
    """Compiles an RE2 expression, or raises INVALID_REGULAR_EXPRESSION. The error message refers to the expression as `named`."""
    try:
        return compile_re2(pattern)
    except InvalidPattern as error:
        raise ApiError(ErrorCode.INVALID_REGULAR_EXPRESSION, f"{named} is not a valid regular expression: {error}.") from None


def compile_re2(pattern: str | bytes) -> Any:
    """Compiles an RE2 expression, or raises `InvalidPattern`."""
    import re2  # imported on first use, to keep startup fast

    options = re2.Options()
    options.log_errors = False  # otherwise a client could flood the node's log with text of its choice
    try:
        return re2.compile(pattern, options)
    except re2.error as error:
        reason = error.args[0].decode(errors="replace") if isinstance(error.args[0], bytes) else error.args[0]
        raise InvalidPattern(reason) from None
    except UnicodeEncodeError:
        raise InvalidPattern("invalid UTF-8") from None
