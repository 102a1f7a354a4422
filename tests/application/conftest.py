"""The fixtures that several tests of application runs share."""

from __future__ import annotations

import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.application.stand_in_engine import Engine, running_engine


@pytest.fixture
def engine(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Engine]:
    """A stand-in for the container engine, whose client is the `docker` and the `podman` of the test."""
    with running_engine(tmp_path / "engine") as running:
        monkeypatch.setenv("PATH", f"{running.directory}:{os.environ['PATH']}")
        yield running
