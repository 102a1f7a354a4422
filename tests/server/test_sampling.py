"""Tests for the sampling of traced requests."""

from __future__ import annotations

from zlib import crc32

from raftkafka.server.sampling import MAX_SAMPLED_REQUESTS, MAX_TIME_SHARE, Sampling

KEYS = [crc32(b"%d" % number) for number in range(MAX_SAMPLED_REQUESTS)]


def chosen(sampling: Sampling, share: float) -> set[int]:
    """Returns the keys that are sampled in one interval, and ends the interval with this cost."""
    found = {key for key in KEYS if sampling.choose(key)}
    sampling.end_interval(share)
    return found


def test_all_requests_are_sampled_while_tracing_is_cheap() -> None:
    sampling = Sampling()
    for _ in range(3):
        assert len(chosen(sampling, MAX_TIME_SHARE)) == MAX_SAMPLED_REQUESTS
    assert not sampling.is_partial


def test_sampling_rate_follows_the_cost() -> None:
    sampling = Sampling()
    chosen(sampling, 8 * MAX_TIME_SHARE)
    assert sampling.is_partial
    assert MAX_SAMPLED_REQUESTS / 16 < len(chosen(sampling, MAX_TIME_SHARE / 2)) < MAX_SAMPLED_REQUESTS / 4
    for _ in range(3):
        chosen(sampling, MAX_TIME_SHARE / 10)
    assert len(chosen(sampling, MAX_TIME_SHARE)) == MAX_SAMPLED_REQUESTS


def test_busier_node_samples_a_subset() -> None:
    quiet, busy = Sampling(), Sampling()
    chosen(quiet, 2 * MAX_TIME_SHARE)
    chosen(busy, 8 * MAX_TIME_SHARE)
    assert chosen(busy, 0) < chosen(quiet, 0)
