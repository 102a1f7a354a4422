"""The simulator's deterministic codecs produce valid frames that do not depend on any library version."""

from __future__ import annotations

import hashlib

import cramjam
import pytest

from raftkafka.simulation.codecs import FRAMES, deterministic_codecs, snappy_block
from raftkafka.storage.compression import Compression, compress, decompress

SIZES = (0, 1, 60, 127, 128, 65_535, 65_536, 65_537, 131_072, 131_073, 300_000)
SAMPLE = bytes(range(256)) * 1_200


@pytest.mark.parametrize("size", SIZES)
@pytest.mark.parametrize("codec", FRAMES, ids=lambda codec: codec.name.lower())
def test_a_frame_is_read_back_by_the_broker(codec: Compression, size: int) -> None:
    data = SAMPLE[:size]
    with deterministic_codecs():
        packed = compress(codec, data, 3)
    assert decompress(codec, packed) == data


def test_others_read_them_too() -> None:
    assert bytes(cramjam.lz4.decompress(FRAMES[Compression.LZ4](SAMPLE))) == SAMPLE
    assert bytes(cramjam.zstd.decompress(FRAMES[Compression.ZSTD](SAMPLE))) == SAMPLE
    assert bytes(cramjam.snappy.decompress_raw(snappy_block(SAMPLE))) == SAMPLE
    assert bytes(cramjam.gzip.decompress(FRAMES[Compression.GZIP](SAMPLE))) == SAMPLE


def test_the_bytes_never_change() -> None:
    """The bytes are part of every run's digest, which must not depend on the version of Python or of the codec libraries."""
    digests = {codec.name: hashlib.sha256(frame(SAMPLE)).hexdigest()[:12] for codec, frame in FRAMES.items()}
    assert digests == {"GZIP": "5df950819720", "SNAPPY": "2b10508fc7fd", "LZ4": "9032117fac3b", "ZSTD": "37327735b2ff"}


def test_outside_of_a_run_the_real_codecs_are_used() -> None:
    with deterministic_codecs():
        pass
    assert len(compress(Compression.ZSTD, bytes(10_000))) < 100
