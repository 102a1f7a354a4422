"""Divides the cases of a test into a sample, which runs for every change, and a sweep, which `make test-sweeps` runs every night."""

from __future__ import annotations

from collections.abc import Collection, Iterable

import pytest


def with_sweep(cases: Iterable[object], *, sample: Collection[object]) -> list[object]:
    """Returns all cases as pytest parameters, and marks those outside the sample as `sweep`."""
    cases = list(cases)
    assert sample and set(sample) <= set(cases), "the sample must consist of some of the cases"
    return [pytest.param(case, marks=() if case in sample else pytest.mark.sweep) for case in cases]
