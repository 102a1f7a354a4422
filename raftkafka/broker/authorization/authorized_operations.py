"""The bit sets for the `authorized_operations` fields of responses.

They allow everything, as in Kafka without an authorizer. With an authorizer, `response_filters.py` replaces them with the client's actual
permissions.
"""

from __future__ import annotations

from collections.abc import Collection

from raftkafka.metadata.acls import Operation

NOT_REQUESTED = -(2**31)

TOPIC_POSSIBLE = (
    Operation.READ,
    Operation.WRITE,
    Operation.CREATE,
    Operation.DELETE,
    Operation.ALTER,
    Operation.DESCRIBE,
    Operation.DESCRIBE_CONFIGS,
    Operation.ALTER_CONFIGS,
)
GROUP_POSSIBLE = (Operation.READ, Operation.DELETE, Operation.DESCRIBE, Operation.DESCRIBE_CONFIGS, Operation.ALTER_CONFIGS)
CLUSTER_POSSIBLE = (
    Operation.CREATE,
    Operation.ALTER,
    Operation.DESCRIBE,
    Operation.CLUSTER_ACTION,
    Operation.DESCRIBE_CONFIGS,
    Operation.ALTER_CONFIGS,
    Operation.IDEMPOTENT_WRITE,
)


def _bits(operations: Collection[int]) -> int:
    return sum(1 << operation for operation in operations)


TOPIC_OPERATIONS = _bits(TOPIC_POSSIBLE)
CLUSTER_OPERATIONS = _bits(CLUSTER_POSSIBLE)


def topic_operations(requested: bool) -> int:
    """Returns the value of `topic_authorized_operations`."""
    return TOPIC_OPERATIONS if requested else NOT_REQUESTED


def cluster_operations(requested: bool) -> int:
    """Returns the value of `cluster_authorized_operations`."""
    return CLUSTER_OPERATIONS if requested else NOT_REQUESTED
