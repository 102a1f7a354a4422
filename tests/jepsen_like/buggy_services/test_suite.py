"""Runs one seed of a few applications and their twins. `make chaos-applications` runs all of them."""

from __future__ import annotations

from pathlib import Path

import attrs
import pytest

from tests.jepsen_like.buggy_services.runner import VARIANTS
from tests.jepsen_like.buggy_services.suite import APPLICATIONS, HERE, SUITE
from tests.sweeps import with_sweep


def test_every_application_has_an_expected_finding() -> None:
    assert {path.parent.name for path in HERE.glob("*/chaos.toml")} == set(APPLICATIONS)


@pytest.mark.cluster
@pytest.mark.long
@pytest.mark.parametrize("name", with_sweep(["commit-first", "abort-without-rewind", "no-retries"], sample=["commit-first"]))
def test_bug_is_found_and_its_twin_passes(name: str, tmp_path: Path) -> None:
    """The brokers hold back a request to provoke each of these bugs, so none of them is found only by luck."""
    suite = attrs.evolve(SUITE, options=["--time", "1"])  # None of these bugs needs the round of leadership faults.
    # A run mostly waits, so the bug and its twin run at the same time.
    outcomes = list(suite.run_all([APPLICATIONS[name]], variants=VARIANTS, seeds=[1], jobs=len(VARIANTS), output=tmp_path))
    assert len(outcomes) == len(VARIANTS)
    wrong = [f"{outcome}\n{outcome.path.read_text()}" for outcome in outcomes if not outcome.is_expected]
    assert not wrong, "\n".join(wrong)
