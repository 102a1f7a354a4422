"""Takes a client request from its connection to its handler in `broker.handlers`.

Read in this order:
1. `router.py`: decodes a request, calls the handler and encodes the response. `context.py` is the handler's view of the request.
2. The modules that delay a request: `ordering.py` (behind an earlier request on the same connection), `early_requests.py` (until the
   broker is unfenced), `held_requests.py` (while the session has lapsed) and `group_request_throttle.py` (during a burst).
3. `forwarding.py`: sends admin requests to the active controller.
4. Code that several handlers share: `auto_topic_creation.py`, `requested_topics.py`, `topic_metadata_cache.py`, `leader_hints.py` and
   `legacy_errors.py`.
"""
