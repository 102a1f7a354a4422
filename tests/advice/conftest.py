"""Lets the assertions of the trials show their values."""

import pytest

pytest.register_assert_rewrite("tests.advice.bench", "tests.advice.trials")
