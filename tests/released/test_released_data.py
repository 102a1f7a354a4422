"""Tests that this version reads all data that released versions have stored.

Each release has a folder with a cluster's data and its expected contents. `stopped.tar.xz` is the directory of a three-node cluster after a
graceful shutdown, and `killed.tar.xz` is the directory after `kill -9` of all nodes at once. Release 0.1.0 wrote format version 1, with the
data of `contents.py`. Later releases write version 2, which adds the data that `version2.py` describes.
"""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from tests.released import contents, unfinished, version2
from tests.released.contents import differences
from tests.released.releases import unpacked

pytestmark = [pytest.mark.cluster, pytest.mark.slow]

HERE = Path(__file__).parent
ARCHIVES = sorted([*HERE.glob("*/stopped.tar.xz"), *HERE.glob("*/killed.tar.xz")])
DESCRIBE = {"0.1.0": contents.describe, **dict.fromkeys(("0.2.0", "0.3.0", "0.4.0", "0.5.0", "0.6.0"), version2.describe)}


@pytest.mark.parametrize("archive", ARCHIVES, ids=lambda archive: f"{archive.parent.name}-{archive.name.partition('.')[0]}")
def test_data_of_a_released_version_is_intact(archive: Path, tmp_path: Path) -> None:
    expected = json.loads((archive.parent / "expected.json").read_text())
    open_transactions = expected.pop("open", None)
    describe = DESCRIBE[archive.parent.name]
    cluster = unpacked(archive, tmp_path)
    try:
        cluster.up()
        assert differences(expected, describe(cluster.bootstrap)) == []
        cluster.stop(*cluster.node_ids)
        cluster.start(*cluster.node_ids)
        assert differences(expected, describe(cluster.bootstrap)) == [], "after a restart by this version"
        if open_transactions is not None:
            unfinished.finish_transactions(cluster.bootstrap, open_transactions)
            unfinished.resume_consumer_group(cluster.bootstrap)
            unfinished.resume_share_group(cluster.bootstrap)
    finally:
        cluster.close()


def test_every_release_has_a_killed_and_a_stopped_archive() -> None:
    assert [path.relative_to(HERE).as_posix() for path in ARCHIVES] == [
        f"{release}/{end}.tar.xz" for release in DESCRIBE for end in ("killed", "stopped")
    ]
