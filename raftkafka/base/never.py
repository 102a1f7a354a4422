"""The deadline of a timer that is not set."""

NEVER_MS = 1 << 62
"""Later than any real time, so `min` over deadlines needs no special case. Adding a timeout to it still fits into a signed 64-bit value."""
