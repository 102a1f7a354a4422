"""Regular expressions that clients send. RE2 matches in time that grows with the text alone, whatever they are: one thread serves all."""

from __future__ import annotations

from typing import Any

from raftkafka.base.errors import ApiError, ErrorCode


def compiled_pattern(pattern: str | bytes, *, named: str) -> Any:
    """INVALID_REGULAR_EXPRESSION when it is none of RE2's; `named` is what the refusal calls it."""
    import re2  # only who asks for a pattern loads it

    options = re2.Options()
    options.log_errors = False  # or it writes a client's text to the node's log, as often as the client likes
    try:
        return re2.compile(pattern, options)
    except re2.error as error:
        reason = error.args[0].decode(errors="replace") if isinstance(error.args[0], bytes) else error.args[0]
        raise ApiError(ErrorCode.INVALID_REGULAR_EXPRESSION, f"{named} is not a valid regular expression: {reason}.") from None
