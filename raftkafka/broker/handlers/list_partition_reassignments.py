"""ListPartitionReassignments (46), version 0: lists the reassignments in progress, according to the active controller."""

from __future__ import annotations

from raftkafka.broker.requests.forwarding import controller_error_response, forward

handle = forward
error_response = controller_error_response
