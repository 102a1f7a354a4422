"""UnregisterBroker (64), version 0: deletes the registration of a decommissioned broker."""

from __future__ import annotations

from raftkafka.broker.requests.forwarding import controller_error_response, forward

handle = forward
error_response = controller_error_response
