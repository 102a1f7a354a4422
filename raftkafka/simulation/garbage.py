"""Keeps Python's garbage collector from slowing a simulation down.

A run allocates many objects, but creates few cycles before it ends. With the default thresholds, the collector scans the live objects of
the run again and again, and often all other objects of the process too.
"""

from __future__ import annotations

import gc
from collections.abc import Iterator
from contextlib import contextmanager

THRESHOLDS = (200_000, 5, 50)
"""The first is the number of allocations between two collections, which amounts to a few megabytes."""


@contextmanager
def rare_collections() -> Iterator[None]:
    """Makes garbage collections rare for the duration of the context."""
    before = gc.get_threshold()
    gc.set_threshold(*THRESHOLDS)
    try:
        yield
    finally:
        gc.set_threshold(*before)
