"""CreatePartitions (37), versions 0 to 3: adds partitions to topics on the active controller."""

from __future__ import annotations

from raftkafka.broker.requests.forwarding import controller_error_response, forward

handle = forward
error_response = controller_error_response
