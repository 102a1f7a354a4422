"""Compiles regular expressions that clients send. RE2 matches in linear time, so no expression can stall the node's only thread."""

from __future__ import annotations

from typing import Any

from raftkafka.base.errors import ApiError, ErrorCode


def compiled_pattern(pattern: str | bytes, *, named: str) -> Any:
    """Compiles an RE2 expression, or raises INVALID_REGULAR_EXPRESSION. The error message refers to the expression as `named`."""
    import re2  # imported on first use, to keep startup fast

    options = re2.Options()
    options.log_errors = False  # otherwise a client could flood the node's log with text of its choice
    try:
        return re2.compile(pattern, options)
    except re2.error as error:
        reason = error.args[0].decode(errors="replace") if isinstance(error.args[0], bytes) else error.args[0]
        raise ApiError(ErrorCode.INVALID_REGULAR_EXPRESSION, f"{named} is not a valid regular expression: {reason}.") from None
