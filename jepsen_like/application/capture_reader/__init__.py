"""Decodes the entries of the brokers' capture files (`raftkafka.base.capture_file`) into `Observations`.

Invariants
- Record batches stay views into the entries, so the memory in use does not grow with the size of the records.
- A request that cannot be decoded is skipped, because the broker rejected it too.
- The reader stops at `thresholds.MAX_OBSERVATIONS`, and says so in the observations' `gaps`.

Read in this order:
- `reader`: follows the connections, pairs each response with its request (`pending`), and hands both to one of the next four.
- `producing`, `fetching`, `offsets` and `groups`: one family of APIs each.
- `leaders`: which broker led each partition, and the names of the topics.
"""

from jepsen_like.application.capture_reader.reader import CaptureReader

__all__ = ["CaptureReader"]
