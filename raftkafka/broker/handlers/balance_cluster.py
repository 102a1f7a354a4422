"""BalanceCluster (10001, specific to raftkafka), version 0: describes the load and the planned moves, and optionally runs a balancing
round.

The API is not advertised, because Kafka clients do not know it. `raftkafka balance` uses it.
"""

from __future__ import annotations

from raftkafka.broker.requests.forwarding import controller_error_response, forward

handle = forward
error_response = controller_error_response
