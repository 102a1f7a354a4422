"""DescribeQuorum (55), versions 0 to 2: returns the leader, epoch, high watermark and replicas of the metadata quorum (KIP-595, KIP-836).

- Only the quorum leader knows the progress of each replica, so the request is forwarded to it.
"""

from __future__ import annotations

from raftkafka.broker.requests.forwarding import forward

handle = forward
