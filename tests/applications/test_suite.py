"""Runs one seed of a few applications and their twins. `make chaos-applications` runs all of them."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.applications.runner import VARIANTS
from tests.applications.suite import APPLICATIONS, HERE, SUITE


def test_every_application_has_an_expected_finding() -> None:
    assert {path.parent.name for path in HERE.glob("*/chaos.toml")} == set(APPLICATIONS)


@pytest.mark.cluster
@pytest.mark.long
def test_bugs_are_found_and_their_twins_pass(tmp_path: Path) -> None:
    """The brokers hold back a request to provoke each of these bugs, so none of them is found only by luck."""
    applications = [APPLICATIONS[name] for name in ("commit-first", "abort-without-rewind", "no-retries")]
    count = len(applications) * len(VARIANTS)
    # A run mostly waits, so all of them run at the same time.
    outcomes = list(SUITE.run_all(applications, variants=VARIANTS, seeds=[1], jobs=count, output=tmp_path))
    assert len(outcomes) == count
    wrong = [f"{outcome}\n{outcome.path.read_text()}" for outcome in outcomes if not outcome.is_expected]
    assert not wrong, "\n".join(wrong)
