"""Parses the values of --to-datetime and --by-duration like Java.

Source: the format `yyyy-MM-dd'T'HH:mm:ss.SSS`, in UTC unless an offset follows it.
"""

from __future__ import annotations

import re
from datetime import datetime, timedelta, timezone

from raftkafka.base import durations
from raftkafka.tools.consumer_groups.failure import CommandFailed

_PARSE_ERROR = "java.text.ParseException: "
_DATETIME = re.compile(r"(\d+)-(\d{1,2})-(\d{1,2})T(\d{1,2}):(\d{1,2}):(\d{1,2})\.(\d{1,3})(?:(Z)|([+-])(\d{2}):?(\d{2})?)", re.ASCII)


def timestamp_ms(text: str) -> int:
    """Converts a date and time to milliseconds since 1970. Raises `CommandFailed` with Java's message if it is invalid."""
    date, _, time_of_day = text.partition("T")
    if not date or not time_of_day:
        raise CommandFailed(f"{_PARSE_ERROR}Error parsing timestamp. It does not contain a 'T' according to ISO8601 format")
    if not any(mark in time_of_day for mark in "+-Z"):
        text += "Z"
    match = _DATETIME.fullmatch(text)
    if match is None:
        raise CommandFailed(f'{_PARSE_ERROR}Unparseable date: "{text}"')
    *fields, millisecond = (int(group) for group in match.groups()[:7])
    _, sign, hours, minutes = match.groups()[7:]
    offset = timedelta(hours=int(hours or 0), minutes=int(minutes or 0)) * (-1 if sign == "-" else 1)
    try:
        moment = datetime(*fields, tzinfo=timezone(offset))  # type: ignore[misc,arg-type]
    except ValueError:
        raise CommandFailed(f'{_PARSE_ERROR}Unparseable date: "{text}"') from None
    return int(moment.timestamp()) * 1000 + millisecond


def duration_ms(text: str) -> int:
    """Converts an ISO 8601 duration such as `P1DT2H` or `PT-5M` to milliseconds. Raises `CommandFailed` if it is invalid."""
    try:
        return durations.duration_ms(text)
    except ValueError:
        raise CommandFailed("Text cannot be parsed to a Duration") from None
