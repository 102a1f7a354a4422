"""AlterClientQuotas (49), versions 0 to 1: sets and removes the quotas of users, client ids and IP addresses (KIP-546).

Not implemented: host names as IP entities (use an address, because nodes may resolve a name differently).
"""

from __future__ import annotations

from raftkafka.broker.requests.forwarding import controller_error_response, forward

handle = forward
error_response = controller_error_response
