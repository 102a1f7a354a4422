"""ElectLeaders (43), versions 0 to 2: runs preferred or (from version 1) unclean leader elections on the active controller.

- The response is sent when all live brokers know the new leaders.
- A null topic list means all partitions. The response then omits the partitions that need no election.
"""

from __future__ import annotations

from raftkafka.base.errors import ApiError
from raftkafka.broker.requests.forwarding import forward
from raftkafka.protocol.messages.elect_leaders import ElectLeadersRequest, ElectLeadersResponse, PartitionResult, ReplicaElectionResult

handle = forward


def error_response(request: ElectLeadersRequest, error: ApiError, version: int) -> ElectLeadersResponse:
    """Builds an error response. The error is repeated for each partition, because version 0 has no top-level error code."""
    results = [
        ReplicaElectionResult(
            topic=topic.topic,
            partition_result=[
                PartitionResult(partition_id=index, error_code=error.code, error_message=error.message or None)
                for index in topic.partitions
            ],
        )
        for topic in request.topic_partitions or []
    ]
    return ElectLeadersResponse(error_code=error.code, replica_election_results=results)
