"""AlterUserScramCredentials (51), version 0: adds and removes SCRAM credentials on the active controller (KIP-554)."""

from __future__ import annotations

from raftkafka.broker.requests.forwarding import controller_error_response, forward

handle = forward
error_response = controller_error_response
