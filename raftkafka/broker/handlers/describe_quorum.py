"""DescribeQuorum (55), versions 0 to 2: returns the leader, epoch, high watermark and replicas of the metadata quorum (KIP-595, KIP-836).

- Only the quorum leader knows the progress of each replica, so the request is forwarded to it.
"""

from __future__ import annotations

from raftkafka.base.errors import ApiError
from raftkafka.broker.requests.forwarding import forward
from raftkafka.protocol.messages.describe_quorum import DescribeQuorumRequest, DescribeQuorumResponse

handle = forward


def error_response(request: DescribeQuorumRequest, error: ApiError, version: int) -> DescribeQuorumResponse:
    """Builds an error response."""
    return DescribeQuorumResponse(error_code=error.code, error_message=error.message or None)
