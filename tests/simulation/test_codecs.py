"""The simulator's deterministic codecs produce valid frames that do not depend on any library version."""

from __future__ import annotations

import hashlib

import cramjam
import pytest

from raftkafka.simulation.codecs import FRAMES, deterministic_codecs, snappy_block
from raftkafka.storage.batches.compression import Compression, compress, decompress

SIZES = (0, 1, 60, 127, 128, 65_535, 65_536, 65_537, 131_072, 131_073, 300_000)
SAMPLE = bytes(range(256)) * 1_200


@pytest.mark.parametrize("size", SIZES)
@pytest.mark.parametrize("codec", FRAMES, ids=lambda codec: codec.name.lower())
def test_broker_decompresses_deterministic_frames(codec: Compression, size: int) -> None:
    data = SAMPLE[:size]
    with deterministic_codecs():
        packed = compress(codec, data, 3)
    assert decompress(codec, packed) == data


def test_cramjam_decompresses_deterministic_frames() -> None:
    assert bytes(cramjam.lz4.decompress(FRAMES[Compression.LZ4](SAMPLE))) == SAMPLE
    assert bytes(cramjam.zstd.decompress(FRAMES[Compression.ZSTD](SAMPLE))) == SAMPLE
    assert bytes(cramjam.snappy.decompress_raw(snappy_block(SAMPLE))) == SAMPLE
    assert bytes(cramjam.gzip.decompress(FRAMES[Compression.GZIP](SAMPLE))) == SAMPLE


def test_compressed_bytes_are_stable() -> None:
    """The bytes are part of every run's digest, which must not depend on the version of Python or of the codec libraries."""
    digests = {codec.name: hashlib.sha256(frame(SAMPLE)).hexdigest()[:12] for codec, frame in FRAMES.items()}
    assert digests == {"GZIP": "5df950819720", "SNAPPY": "2b10508fc7fd", "LZ4": "9032117fac3b", "ZSTD": "37327735b2ff"}


def test_real_codecs_are_restored_after_a_run() -> None:
    with deterministic_codecs():
        pass
    assert len(compress(Compression.ZSTD, bytes(10_000))) < 100
