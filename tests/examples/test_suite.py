"""Checks the table of the examples. `make chaos-examples` runs them."""

from __future__ import annotations

from tests.examples.suite import EXAMPLES, EXAMPLES_FOLDER


def test_every_example_with_a_chaos_file_has_an_expected_finding() -> None:
    """The test of the service tutorial runs `billing`, whose bug is fixed by an edit."""
    assert {path.parent.name for path in EXAMPLES_FOLDER.glob("*/chaos.toml")} == {*EXAMPLES, "billing"}
