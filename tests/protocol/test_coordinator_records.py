"""Compares coordinator records with the bytes that Apache Kafka 4.3.1's classes wrote for the same values."""

from __future__ import annotations

import pytest

from raftkafka.protocol.framing import read_versioned, write_message, write_versioned
from raftkafka.protocol.messages.consumer_group_records import ConsumerGroupMemberMetadataValue
from raftkafka.protocol.messages.coordinator_records import GroupMetadataValue, MemberMetadata, OffsetCommitKey, OffsetCommitValue
from raftkafka.protocol.messages.share_group_records import (
    ShareGroupCurrentMemberAssignmentValue,
    ShareGroupMemberMetadataValue,
    ShareGroupMetadataValue,
    ShareGroupStatePartitionMetadataValue,
    ShareGroupTargetAssignmentMetadataValue,
    TopicInfo,
    TopicPartitions,
    TopicPartitionsInfo,
)
from raftkafka.protocol.messages.share_state_records import ShareSnapshotValue, StateBatch

OFFSET_COMMIT_VALUES = [
    "0000000000000000000700016d00000000000003e8",
    "0001000000000000000700016d00000000000003e800000000000007d0",
    "0002000000000000000700016d00000000000003e8",
    "000300000000000000070000000200016d00000000000003e8",
    "0004000000000000000700000002026d00000000000003e801001000000000000000010000000000000002",
]
GROUP_METADATA_VALUES = [
    "00000008636f6e73756d657200000003000572616e676500026d310000000100026d31000163000a2f3132372e302e302e310000002d0000000201020000000103",
    "00010008636f6e73756d657200000003000572616e676500026d310000000100026d31000163000a2f3132372e302e302e310000012c0000002d"
    "0000000201020000000103",
    "00020008636f6e73756d657200000003000572616e676500026d3100000000000003e80000000100026d31000163000a2f3132372e302e302e31"
    "0000012c0000002d0000000201020000000103",
    "00030008636f6e73756d657200000003000572616e676500026d3100000000000003e80000000100026d3100026931000163000a2f3132372e302e302e31"
    "0000012c0000002d0000000201020000000103",
    "000409636f6e73756d6572000000030672616e6765036d3100000000000003e802036d3103693102630b2f3132372e302e302e31"
    "0000012c0000002d03010202030000",
]


@pytest.mark.parametrize("version", range(5))
def test_offset_commit_values_are_kafka_bytes(version: int) -> None:
    value = OffsetCommitValue(
        offset=7,
        leader_epoch=2,
        metadata="m",
        commit_timestamp=1000,
        expire_timestamp=2000,
        topic_id=(1).to_bytes(8) + (2).to_bytes(8),
    )
    encoded = write_versioned(value, version)
    assert encoded.hex() == OFFSET_COMMIT_VALUES[version]
    read, read_version = read_versioned(OffsetCommitValue, encoded)
    assert read_version == version
    assert (read.offset, read.metadata, read.commit_timestamp) == (7, "m", 1000)


@pytest.mark.parametrize("version", range(5))
def test_group_metadata_values_are_kafka_bytes(version: int) -> None:
    member = MemberMetadata(
        member_id="m1",
        group_instance_id="i1",
        client_id="c",
        client_host="/127.0.0.1",
        rebalance_timeout=300,
        session_timeout=45,
        subscription=b"\x01\x02",
        assignment=b"\x03",
    )
    value = GroupMetadataValue(
        protocol_type="consumer", generation=3, protocol="range", leader="m1", current_state_timestamp=1000, members=[member]
    )
    encoded = write_versioned(value, version)
    assert encoded.hex() == GROUP_METADATA_VALUES[version]
    read, _ = read_versioned(GroupMetadataValue, encoded)
    assert read.members[0].subscription == b"\x01\x02"


def test_key_begins_with_its_record_type() -> None:
    """The int16 before a key's fields is the type of record (1 for offsets), not a version."""
    key = OffsetCommitKey(group="g", topic="t", partition=1)
    assert (b"\x00\x01" + write_message(key, 0)).hex() == "000100016700017400000001"


def test_null_tagged_struct_is_encoded_as_zero() -> None:
    """Apache Kafka 4.3.1 wrote these bytes for a member of a KIP-848 group. An untagged null struct would have -1 instead."""
    data = bytes.fromhex("0000000011636f6e736f6c652d636f6e73756d65720b2f3132372e302e302e310203743101000493e00001000100")
    member, version = read_versioned(ConsumerGroupMemberMetadataValue, data)
    assert (member.client_id, member.subscribed_topic_names, member.rebalance_timeout_ms) == ("console-consumer", ["t1"], 300_000)
    assert member.classic_member_metadata is None
    assert write_versioned(member, version) == data


ID = (1).to_bytes(8) + (2).to_bytes(8)


@pytest.mark.parametrize(
    ("value", "expected"),
    [
        (
            ShareGroupMemberMetadataValue(rack_id=None, client_id="c", client_host="/127.0.0.1", subscribed_topic_names=["t"]),
            "00000002630b2f3132372e302e302e3102027400",
        ),
        (ShareGroupMetadataValue(epoch=3, metadata_hash=7), "000000000003000000000000000700"),
        (ShareGroupTargetAssignmentMetadataValue(assignment_epoch=3, assignment_timestamp=9), "0000000000030100080000000000000009"),
        (
            ShareGroupCurrentMemberAssignmentValue(
                member_epoch=3, previous_member_epoch=2, assigned_partitions=[TopicPartitions(topic_id=ID, partitions=[0, 1])]
            ),
            "000000000003000000020002000000000000000100000000000000020300000000000000010000",
        ),
        (
            ShareGroupStatePartitionMetadataValue(
                initializing_topics=[TopicPartitionsInfo(topic_id=ID, topic_name="i", partitions=[0])],
                initialized_topics=[TopicPartitionsInfo(topic_id=ID, topic_name="t", partitions=[1])],
                deleting_topics=[TopicInfo(topic_id=ID, topic_name="d")],
            ),
            "000002000000000000000100000000000000020269020000000000020000000000000001000000000000000202740200000001"
            "00020000000000000001000000000000000202640000",
        ),
        (
            ShareSnapshotValue(
                snapshot_epoch=1,
                state_epoch=2,
                leader_epoch=3,
                start_offset=4,
                delivery_complete_count=2,
                create_timestamp=5,
                write_timestamp=6,
                state_batches=[StateBatch(first_offset=5, last_offset=6, delivery_state=2, delivery_count=1)],
            ),
            "0000000000010000000200000003000000000000000400000000000000050000000000000006020000000000000005000000000000000602000100"
            "01000400000002",
        ),
    ],
)
def test_values_of_share_groups_are_kafka_bytes(value: object, expected: str) -> None:
    encoded = write_versioned(value, 0)
    assert encoded.hex() == expected
    assert read_versioned(type(value), encoded)[0] == value
