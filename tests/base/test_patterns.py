"""Tests for compiling the regular expressions that clients send."""

from __future__ import annotations

import pytest

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.patterns import compiled_pattern


@pytest.mark.parametrize("pattern", ["(a", b"(a"])
def test_invalid_pattern_is_reported_to_client_and_not_logged(pattern: str | bytes, capfd: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(ApiError) as refused:
        compiled_pattern(pattern, named="Yours")
    assert refused.value.code is ErrorCode.INVALID_REGULAR_EXPRESSION
    assert refused.value.message == "Yours is not a valid regular expression: missing ): (a."
    assert capfd.readouterr().err == ""
