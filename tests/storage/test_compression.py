"""LZ4 and zstd framing, compared with the reference libraries, and the memory limit of every codec."""

from __future__ import annotations

import random
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest
import zstandard

from raftkafka.base.errors import CorruptRecord
from raftkafka.storage.batches.compression import LZ4_HEADER, XERIAL_HEADER, Compression, compress, decompress, inflate

CODECS = [codec for codec in Compression if codec is not Compression.NONE]
TEXT = b"".join(b"record %d," % number for number in range(7_000))
MIXED = TEXT + random.Random(1).randbytes(140_000)
"""Several LZ4 blocks, of which one cannot be compressed."""
MEGABYTE = 1024 * 1024


@pytest.fixture
def lz4_frame() -> Any:
    return pytest.importorskip("lz4.frame", reason="lz4 has no wheel for Python 3.15")


@pytest.mark.parametrize("level", [None, 1, 9, 17])
def test_lz4_is_written_in_the_frame_format_of_kafka_clients(lz4_frame: Any, level: int | None) -> None:
    frame = compress(Compression.LZ4, MIXED, level)
    assert lz4_frame.decompress(frame) == MIXED
    info = lz4_frame.get_frame_info(frame)
    assert (info["block_size"], info["block_linked"], info["block_checksum"], info["content_checksum"]) == (65_536, False, False, False)


@pytest.mark.parametrize(("codec", "low", "high"), [(Compression.LZ4, 1, 9), (Compression.ZSTD, -5, 3)])
def test_a_higher_level_compresses_better(codec: Compression, low: int, high: int) -> None:
    assert len(compress(codec, TEXT, high)) < len(compress(codec, TEXT, low)) < len(TEXT)


@pytest.mark.parametrize("option", ["store_size", "block_linked", "block_checksum", "content_checksum"])
def test_lz4_is_read_with_each_frame_option_and_only_to_the_end_of_the_first_frame(lz4_frame: Any, option: str) -> None:
    frame = lz4_frame.compress(MIXED, **{"store_size": False, "block_linked": False, option: True})
    for trailer in (b"", b"\0", b"not a frame", frame):
        assert decompress(Compression.LZ4, frame + trailer) == MIXED


def test_lz4_rejects_the_wrong_header_checksum_of_message_format_0() -> None:
    """KIP-57: old clients included the magic number in the checksum. Kafka accepts that only in format 0, which 4.0 removed."""
    frame = compress(Compression.LZ4, TEXT)
    with pytest.raises(CorruptRecord, match="damaged"):
        decompress(Compression.LZ4, LZ4_HEADER[:-1] + b"\x1a" + frame[len(LZ4_HEADER) :])


def test_zstd_is_compatible_with_the_reference_library() -> None:
    assert zstandard.decompress(compress(Compression.ZSTD, MIXED)) == MIXED
    stream = zstandard.ZstdCompressor().compressobj()  # Like the Java client, this does not store the content size.
    frame = stream.compress(MIXED) + stream.flush()
    assert decompress(Compression.ZSTD, frame + frame) == MIXED + MIXED


def test_zstd_rejects_a_window_above_128_megabytes() -> None:
    def frame(window_log: int) -> bytes:
        return b"\x28\xb5\x2f\xfd\x00" + bytes([(window_log - 10) << 3]) + b"\x09\x00\x00a"

    assert decompress(Compression.ZSTD, frame(27)) == b"a"
    with pytest.raises(CorruptRecord, match="damaged"):
        decompress(Compression.ZSTD, frame(28))


@pytest.mark.parametrize("codec", [Compression.LZ4, Compression.ZSTD])
def test_a_truncated_frame_is_corrupt(codec: Compression) -> None:
    frame = compress(codec, TEXT[:300])
    for size in range(1, len(frame)):
        with pytest.raises(CorruptRecord, match="damaged"):
            decompress(codec, frame[:size])


@pytest.mark.parametrize("codec", CODECS)
def test_the_limit_is_exact(codec: Compression) -> None:
    frame = compress(codec, TEXT)
    assert inflate(codec, frame, len(TEXT)) == TEXT
    assert inflate(codec, frame, len(TEXT) - 1) is None
    assert inflate(codec, frame, 0) is None


MEASURE_BOMBS = """
import pathlib, sys, cramjam
from raftkafka.storage.batches.compression import Compression, inflate

def peak_kilobytes():
    return int(pathlib.Path("/proc/self/status").read_text().partition("VmHWM:")[2].split()[0])

bombs = {Compression[path.name]: path.read_bytes() for path in pathlib.Path(sys.argv[1]).iterdir()}
before = peak_kilobytes()
for codec, bomb in bombs.items():
    assert inflate(codec, bomb, 1024 * 1024) is None, codec
print(peak_kilobytes() - before)
"""


@pytest.mark.slow
@pytest.mark.skipif(not Path("/proc/self/status").exists(), reason="peak memory is read from /proc")
def test_a_decompression_bomb_does_not_allocate_its_full_size(tmp_path: Path) -> None:
    """Each bomb expands to 256 MB. The codecs allocate outside Python's heap, so the test measures a separate process."""
    for codec in CODECS:
        frame = compress(codec, bytes(MEGABYTE))
        head, tail = {Compression.LZ4: (LZ4_HEADER, bytes(4)), Compression.SNAPPY: (XERIAL_HEADER, b"")}.get(codec, (b"", b""))
        (tmp_path / codec.name).write_bytes(head + frame.removeprefix(head).removesuffix(tail) * 256 + tail)
    done = subprocess.run([sys.executable, "-c", MEASURE_BOMBS, tmp_path], capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
    assert int(done.stdout) * 1024 < 64 * MEGABYTE


DECOMPRESS_WITH_LITTLE_MEMORY = """
import pathlib, resource, sys, cramjam
from raftkafka.storage.batches.compression import Compression, inflate

frame = sys.stdin.buffer.read()
used_bytes = int(pathlib.Path("/proc/self/statm").read_text().split()[0]) * resource.getpagesize()
resource.setrlimit(resource.RLIMIT_AS, (used_bytes + int(sys.argv[2]), resource.getrlimit(resource.RLIMIT_AS)[1]))
resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
inflate(Compression[sys.argv[1]], frame, 2**30)
"""


@pytest.mark.slow
@pytest.mark.skipif(not Path("/proc/self/statm").exists(), reason="only Linux limits the address space")
@pytest.mark.parametrize("free_bytes", [0, 3 * MEGABYTE // 2, 8 * MEGABYTE])
@pytest.mark.parametrize("codec", CODECS)
def test_a_lack_of_memory_is_not_corruption(codec: Compression, free_bytes: int) -> None:
    """The cleaner would keep the batch unread, and still remove the tombstones of its keys. A library may panic or abort instead."""
    command = [sys.executable, "-c", DECOMPRESS_WITH_LITTLE_MEMORY, codec.name]
    frame = compress(codec, bytes(32 * MEGABYTE))
    subprocess.run([*command, str(1024 * MEGABYTE)], input=frame, check=True)  # So only the lack of memory makes the next run fail.
    done = subprocess.run([*command, str(free_bytes)], input=frame, capture_output=True)
    assert done.returncode != 0
    assert b"CorruptRecord" not in done.stderr


def test_a_library_that_cannot_be_loaded_is_not_corruption(monkeypatch: pytest.MonkeyPatch) -> None:
    frame = compress(Compression.ZSTD, TEXT)
    monkeypatch.setitem(sys.modules, "cramjam", None)
    with pytest.raises(ImportError):
        decompress(Compression.ZSTD, frame)
