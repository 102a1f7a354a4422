"""Authorizes requests against ACLs. With an authorizer, every request passes through here before its handler, and so does its response.

Each API has a check. A check either denies the whole request (`ApiError`), or removes the unauthorized parts from it. The API's handler
builds the error response for those parts, and the two responses are merged. Resources that the client may not DESCRIBE are removed from the
response.

Read in this order:
1. `checks.py`: the types and the building blocks of checks.
2. `api_table.py`: the check of each API. `special_checks.py` has the irregular ones.
3. `response_filters.py` and `authorized_operations.py`: changes to responses.
4. `records.py`: authorization for producing and consuming.

Invariants
- An API without a check requires CLUSTER_ACTION, so a forgotten check denies access.
- Permissions are checked before any lookup: a client without DESCRIBE on a topic gets the same response whether the topic exists or not.

Source: Apache Kafka 4.3.1's KafkaApis and ControllerApis.
"""
