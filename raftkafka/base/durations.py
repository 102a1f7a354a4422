"""Parses durations in configs and options as Java does: ISO 8601, with days as the largest unit (`P1DT2H`, `PT-5M`, `PT0.5S`).

Source: java.time.Duration.parse.
"""

from __future__ import annotations

import re

_DURATION = re.compile(
    r"([-+]?)P(?:([-+]?\d+)D)?(T(?=[-+\d])(?:([-+]?\d+)H)?(?:([-+]?\d+)M)?(?:([-+]?\d+)(?:[.,](\d{0,9}))?S)?)?", re.ASCII | re.IGNORECASE
)


def duration_ms(text: str) -> int:
    """Returns the duration in milliseconds, which may be negative. Raises `ValueError` if the text is not a duration."""
    match = _DURATION.fullmatch(text)
    if match is None or (match[2] is None and match[3] is None):
        raise ValueError(f"{text!r} is not an ISO 8601 duration")
    sign, days, _, hours, minutes, seconds, fraction = match.groups()
    nanoseconds = int((fraction or "").ljust(9, "0"))
    if (seconds or "").startswith("-"):
        nanoseconds = -nanoseconds
    total_s = ((int(days or 0) * 24 + int(hours or 0)) * 60 + int(minutes or 0)) * 60 + int(seconds or 0)
    total_ms = (total_s * 1_000_000_000 + nanoseconds) // 1_000_000
    return -total_ms if sign == "-" else total_ms
