"""The exception of the console consumer's formatters."""

from __future__ import annotations


class FormatError(Exception):
    """A record cannot be formatted. The message has the form of a Java exception, with a class name."""
