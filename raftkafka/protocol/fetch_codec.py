"""The specialized codec for Fetch requests and responses of consumers and followers. It avoids copying records.

Invariants
- The bytes equal those of the declared messages in `messages.fetch` in every version, which a property test checks. There is one
  exception: null records, which brokers never send, are read as empty.
- Records are sent as the buffers that the log returned. Received records are views into the frame, and are valid only as long as it is.

Sources: the Fetch API; KIP-227 (sessions), KIP-392 (preferred replica), KIP-516 (topic ids, version 13), KIP-595 (diverging epoch),
KIP-903 (replica epoch, version 15), KIP-951 (node endpoints, version 16), KIP-1166 (follower's high watermark, version 18).
"""

from raftkafka.protocol.fetch_request_codec import (
    UNKNOWN_HIGH_WATERMARK,
    FetchPartition,
    FetchRequestData,
    decode_fetch_request,
    encode_fetch_request,
)
from raftkafka.protocol.fetch_response_codec import (
    FetchPartitionResult,
    FetchResponseData,
    decode_fetch_response,
    encode_fetch_response,
)
from raftkafka.protocol.hot_path import NodeEndpoint

__all__ = [
    "UNKNOWN_HIGH_WATERMARK",
    "FetchPartition",
    "FetchPartitionResult",
    "FetchRequestData",
    "FetchResponseData",
    "NodeEndpoint",
    "decode_fetch_request",
    "decode_fetch_response",
    "encode_fetch_request",
    "encode_fetch_response",
]
