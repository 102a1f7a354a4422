"""The holes of a damaged log."""

from __future__ import annotations

import attrs

from raftkafka.storage.record_batch import NO_SEQUENCE, BatchHeader

_MARKER_SIZES = range(78, 88)
"""The sizes of a transaction marker. The cleaner makes it longer when it sets a delete horizon, which becomes the base timestamp."""
PLACEHOLDER_SEQUENCE = -2
"""Release 0.6.0 sends and stores batches with this base sequence in the place of a hole."""


@attrs.frozen(kw_only=True)
class Hole:
    """Offsets that a segment cannot read, and the bytes of its file that are in their place. Either range may be empty."""

    start_offset: int
    end_offset: int
    position: int = 0
    end_position: int = 0
    batches: tuple[BatchHeader, ...] = ()
    """If the bytes are still batches, and only their checksums are wrong, their headers. Other offsets of the hole may have no batch."""
    is_missing: bool = True
    """Whether the batches are absent, because a file was removed or shortened. Otherwise they are corrupt."""

    def __str__(self) -> str:
        return f"{self.start_offset}-{self.end_offset - 1}"

    @property
    def has_bytes(self) -> bool:
        return self.position < self.end_position

    @property
    def headers(self) -> tuple[BatchHeader, ...]:
        """The headers of the `batches` if they have all offsets of the hole, so that nothing else can have been there."""
        offset_count = sum(header.next_offset - header.base_offset for header in self.batches)
        return self.batches if offset_count == self.end_offset - self.start_offset else ()

    @property
    def may_have_markers(self) -> bool:
        """Whether a transaction marker may have been in the hole."""
        return not self.headers or any(header.size_bytes in _MARKER_SIZES and not is_transactional_data(header) for header in self.headers)


def may_be_marker(header: BatchHeader) -> bool:
    """Returns whether a corrupt batch may be a transaction marker. Its control flag may be the corrupt part."""
    return header.is_control or (header.producer_id >= 0 and header.base_sequence == NO_SEQUENCE)


def is_transactional_data(header: BatchHeader) -> bool:
    """Returns whether a corrupt batch has records of a transaction. A marker looks like that only if two distant fields are corrupt."""
    return header.producer_id >= 0 and header.is_transactional and not may_be_marker(header)


def is_placeholder(header: BatchHeader) -> bool:
    """Returns whether a batch stands for a hole. A producer can send neither an empty batch nor a marker, so it cannot imitate one."""
    return header.base_sequence == PLACEHOLDER_SEQUENCE and (header.record_count == 0 or header.is_control)


def shows_hole(header: BatchHeader, *, may_be_compacted: bool) -> bool:
    """Returns whether a batch that a broker reads or fetches makes its log damaged.

    Release 0.6.0 guessed the offsets of its placeholder markers, so they can be in the place of records. But its cleaner has also left
    them in logs whose holes it had ended.
    """
    return is_placeholder(header) and not (may_be_compacted and header.record_count > 0)
