"""Fixtures for the installation tests."""

from __future__ import annotations

import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.installation.network import Network, why_unavailable
from tests.installation.sources import commit_working_tree


@pytest.fixture(scope="session")
def repository(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A fresh Git repository with the contents of the working tree."""
    if shutil.which("git") is None:
        pytest.skip("git is not installed")
    path = tmp_path_factory.mktemp("repository") / "raftkafka"
    commit_working_tree(path)
    return path


@pytest.fixture
def network(tmp_path: Path) -> Iterator[Network]:
    """An isolated network with a client host, to which a test adds the brokers' hosts."""
    if reason := why_unavailable():
        pytest.skip(f"network namespaces cannot be created: {reason}")
    with Network(tmp_path) as created:
        yield created
