"""A seed gives the same run on every computer, even though math libraries disagree on the last digit of a logarithm.

`test_cluster` covers hash order, the browser tests cover another version of Python, and `test_codecs` covers the codecs.
"""

from __future__ import annotations

import math
import random
from collections.abc import Callable

import attrs
import pytest

from raftkafka.simulation import network
from raftkafka.simulation.profiles import load_profile
from raftkafka.simulation.run import run_seed


def nudged(function: Callable[..., float]) -> Callable[..., float]:
    return lambda *values: math.nextafter(function(*values), math.inf)


@pytest.mark.slow
@pytest.mark.parametrize("name", ["default", "balance", "swarm"])
def test_last_digit_of_a_float_does_not_affect_the_run(name: str, monkeypatch: pytest.MonkeyPatch) -> None:
    profile = attrs.evolve(load_profile(name), duration_ms=4_000)
    before = run_seed(7, profile=profile)
    monkeypatch.setattr(network, "log", nudged(math.log))
    monkeypatch.setattr(random, "_log", nudged(math.log))
    monkeypatch.setattr(math, "exp2", nudged(math.exp2))
    after = run_seed(7, profile=profile)
    assert after.digest == before.digest
