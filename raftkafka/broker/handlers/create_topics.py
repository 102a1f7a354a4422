"""CreateTopics (19), versions 2 to 7: creates topics on the active controller.

- The response is sent when all live brokers have applied the new topics, so a client can use them at once.
- `validate_only` runs all checks and creates nothing.
"""

from __future__ import annotations

from raftkafka.broker.requests.forwarding import forward

handle = forward
