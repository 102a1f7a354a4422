"""The counters for the share-partitions that a broker leads, since it started. Each event costs one addition."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection

import attrs

from raftkafka.base.ids import NO_TOPIC_ID, TopicId


@attrs.define(eq=False)
class ShareCounts:
    """Counters for share metrics. Requests count once per partition. A fetched partition counts only if it has records or an error."""

    fetches: Counter[tuple[TopicId, int]] = attrs.field(factory=Counter)
    """Fetches by topic and error code. Deleted and unknown topics count under `NO_TOPIC_ID`."""
    acknowledgements: Counter[tuple[TopicId, int]] = attrs.field(factory=Counter)
    """Acknowledgements by topic and error code, including those inside fetch requests."""
    records: Counter[int] = attrs.field(factory=Counter)
    """Acknowledged records by acknowledgement type."""
    load_times_ms: Counter[int] = attrs.field(factory=Counter)
    """A histogram of the time until a share-partition was ready for fetches: milliseconds to count."""
    closed_sessions: int = 0
    """The number of share sessions that ended because their connection closed."""

    def topics_deleted(self, topics: Collection[TopicId]) -> None:
        """Drops the counters of these topics. The totals keep their counts, because a counter metric must never decrease."""
        deleted = set(topics)
        for counter in (self.fetches, self.acknowledgements):
            for topic_id, error_code in [key for key in counter if key[0] in deleted]:
                count = counter.pop((topic_id, error_code))
                counter[NO_TOPIC_ID, error_code] += count
