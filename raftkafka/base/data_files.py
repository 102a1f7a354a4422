"""The locations of the data files that ship with raftkafka, in a checkout and in an installed package."""

from __future__ import annotations

from pathlib import Path

_PACKAGE = Path(__file__).parents[1]
_IS_CHECKOUT = (_PACKAGE / "cluster.py").exists()  # Wheels omit this file.

CONFIGS = (_PACKAGE.parent if _IS_CHECKOUT else _PACKAGE) / "configs"
"""Example broker configurations and simulation profiles."""

EXAMPLES = (_PACKAGE.parent if _IS_CHECKOUT else _PACKAGE) / "examples"
"""Example services and tests, each in its own folder."""

COUNTEREXAMPLES = _PACKAGE / "simulation" / "counterexamples"
"""One stored failing run for each safety rule."""
