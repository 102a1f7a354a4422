"""What a broker counts of the share-partitions that it leads, since it started. What happens costs an addition."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection

import attrs

from raftkafka.base.ids import NO_TOPIC_ID, TopicId


@attrs.define(eq=False)
class ShareCounts:
    """Each partition that a request names counts, of fetches only those with records or an error."""

    fetches: Counter[tuple[TopicId, int]] = attrs.field(factory=Counter)
    """By topic and error code. Deleted and unknown topics count under `NO_TOPIC_ID`."""
    acknowledgements: Counter[tuple[TopicId, int]] = attrs.field(factory=Counter)
    """Likewise; those in fetches too."""
    records: Counter[int] = attrs.field(factory=Counter)
    """By what members have said of them."""
    load_times_ms: Counter[int] = attrs.field(factory=Counter)
    """How long it took until members could read from a share-partition."""
    closed_sessions: int = 0
    """Those that ended with their connection."""

    def topics_deleted(self, topics: Collection[TopicId]) -> None:
        """Drops the counters of these topics. The totals keep their counts, because a counter metric must never decrease."""
        deleted = set(topics)
        for counter in (self.fetches, self.acknowledgements):
            for topic_id, error_code in [key for key in counter if key[0] in deleted]:
                count = counter.pop((topic_id, error_code))
                counter[NO_TOPIC_ID, error_code] += count
