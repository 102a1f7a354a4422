"""A slow output command makes a run longer. It never makes the run give up on a reading that is out of date."""

from __future__ import annotations

import math
from types import SimpleNamespace
from unittest import mock

import pytest
import time_machine

from jepsen_like.application.measuring.sampling import Sampling
from jepsen_like.application.outputs.settings import Outputs
from jepsen_like.application.setup_problems import SetupFailed

BEGAN_S = 1_000_000.0
SAMPLE = [SimpleNamespace(id="7", sent_s=BEGAN_S)]


def await_sample(*, has_sample: bool) -> None:
    """Waits for a sample while the next reading takes ten minutes to appear."""
    flow = SimpleNamespace(read_s=BEGAN_S, appearances={"1": []}, command_readers=[], judge_only=lambda sample: None)
    flow.last_arrival_s = lambda sent_until_s: -math.inf
    flow.missing = lambda inputs: [fed for fed in inputs if fed.id not in flow.appearances]

    def wait(is_over, **_):
        clock.shift(600)
        if not is_over():
            flow.read_s = BEGAN_S + 590
            flow.appearances |= {"7": []} if has_sample else {}
            assert is_over()

    application = SimpleNamespace(catch_up_s=None, allows=lambda name: False)
    sampling = Sampling(application, SimpleNamespace(wait=wait), flow, Outputs())
    sampling._sample = SAMPLE
    with time_machine.travel(BEGAN_S, tick=False) as clock:
        sampling._await_first_record_of_each()


def test_sample_that_the_next_reading_shows_is_not_missing() -> None:
    await_sample(has_sample=True)


def test_sample_that_a_late_reading_lacks_is_missing() -> None:
    with pytest.raises(SetupFailed, match="did not reach the output"):
        await_sample(has_sample=False)


def test_second_record_of_an_input_counts_although_only_the_next_reading_shows_it() -> None:
    flow = SimpleNamespace(read_s=BEGAN_S, appearances={"7": ["first"]})

    def wait(is_over, **_):
        while not is_over():
            flow.read_s += 20
            flow.appearances = {"7": ["first", "second"]}

    sampling = Sampling(SimpleNamespace(catch_up_s=None), mock.Mock(wait=wait), flow, Outputs())
    sampling._sample = SAMPLE
    with time_machine.travel(BEGAN_S, tick=False):
        sampling._await_further_records()
    assert sampling._appearances() == [["first", "second"]]
