"""Parses integers with Java's limits, and formats floating-point numbers like Java's Double.toString: `1024.0`, `1.0E7`, `5.0E-4`."""

from __future__ import annotations

import math
from array import array
from decimal import Decimal

from raftkafka.tools.java.errors import JavaError


def is_integer(text: str, *, bits: int) -> bool:
    """Returns whether the text is a signed integer that fits into this many bits."""
    try:
        return -(1 << (bits - 1)) <= int(text) < 1 << (bits - 1)
    except ValueError:
        return False


def parse_integer(text: str) -> int:
    """Returns the integer in a text. Raises Java's NumberFormatException if there is none."""
    try:
        return int(text)
    except ValueError:
        raise JavaError("java.lang.NumberFormatException", f'For input string: "{text}"') from None


def double_text(number: float, *, typecode: str = "d") -> str:
    """Formats a double in plain notation from 0.001 to below 10,000,000, and in scientific notation otherwise.

    With the typecode "f", the number is a 32-bit float, which needs fewer digits.
    """
    if math.isnan(number):
        return "NaN"
    if math.isinf(number):
        return "Infinity" if number > 0 else "-Infinity"
    candidates = (f"{number:.{decimals}e}" for decimals in range(1, 17))
    shortest = next(text for text in candidates if array(typecode, [float(text)])[0] == number)
    if number == 0 or 1e-3 <= abs(number) < 1e7:
        return repr(float(shortest))
    sign, digits, exponent = Decimal(shortest).normalize().as_tuple()
    first, rest = str(digits[0]), "".join(map(str, digits[1:])) or "0"
    return f"{'-' if sign else ''}{first}.{rest}E{int(exponent) + len(digits) - 1}"
