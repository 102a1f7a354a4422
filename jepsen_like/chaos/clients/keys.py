"""The keys that identify the partitions of a run in its history."""

TOPIC = "records"
COPIES = "copies"
"""The key prefix of the partitions that copying transactions write to."""


def key_of(partition: int, topic: str = TOPIC) -> str:
    """Returns the key that identifies a partition in the history."""
    return f"{topic}-{partition}"


def copies_of(topic: str) -> str:
    """Returns the name of the output topic of copying transactions."""
    return f"{topic}-{COPIES}"


def topic_of(key: str, topic: str) -> str:
    """Returns the topic that holds a key, in a run on `topic`."""
    return copies_of(topic) if key.startswith(COPIES) else topic


def partition_of(key: str) -> int:
    """The partition of a key."""
    return int(key.rpartition("-")[2])
