"""Random requests to one share group.

Each topic has one partition and each member subscribes to at most one existing topic, so there is only one possible assignment.
"""

from __future__ import annotations

from typing import Any

import attrs

from raftkafka.base.errors import ErrorCode
from raftkafka.protocol.messages import alter_share_group_offsets as alter
from raftkafka.protocol.messages import delete_share_group_offsets as delete
from raftkafka.protocol.messages import describe_share_group_offsets as describe
from raftkafka.protocol.messages.delete_groups import DeleteGroupsRequest
from raftkafka.protocol.messages.find_coordinator import FindCoordinatorRequest
from raftkafka.protocol.messages.share_group_describe import ShareGroupDescribeRequest
from raftkafka.protocol.messages.share_group_heartbeat import ShareGroupHeartbeatRequest
from tests.differential.group_sequence import PACED
from tests.differential.pair import STARTING, Pair, on_errors

SHARE_KEY_TYPE = 2


class ShareGroupSequence:
    """Chooses each request from what Apache Kafka has responded so far."""

    def __init__(self, pair: Pair) -> None:
        self.pair, self.random = pair, pair.random
        self.group_id = pair.name("workers")
        self.topics = [pair.name("jobs"), pair.name("mails")]
        for name in self.topics:
            pair.create_topic(name, 1)
        # The first request for a share coordinator creates its topic. An initialization that waited for that could time out.
        find = FindCoordinatorRequest(coordinator_keys=[f"{self.group_id}:{'A' * 21}Q:0"], key_type=SHARE_KEY_TYPE)
        pair.wait(find, 6, retry=on_errors(*STARTING))
        self.epochs = dict.fromkeys("abc", 0)

    def step(self) -> None:
        self.random.choice([*[self.heartbeat] * 8, self.describe_offsets, self.delete_offsets, self.delete_group])()
        request = ShareGroupDescribeRequest(group_ids=[self.group_id, ""], include_authorized_operations=self.random.random() < 0.2)
        self.pair.send(request, 1)

    def subscription(self) -> list[str]:
        return self.random.choice([self.topics[:1], self.topics[:1], self.topics[1:], ["missing"]])

    def heartbeat(self, *, is_valid: bool = False) -> None:
        member_id = self.random.choice("abc")
        epoch = self.epochs[member_id]
        request = ShareGroupHeartbeatRequest(group_id=self.group_id, member_id=member_id, member_epoch=epoch)
        if epoch and self.random.random() < 0.2:
            request.member_epoch = -1
        elif not epoch or self.random.random() < 0.2:
            request.subscribed_topic_names = self.subscription()
        mistakes: list[dict[str, Any]] = [{"group_id": ""}, {"member_id": ""}, {"member_id": "m" * 37}, {"rack_id": ""}]
        mistakes += [{"subscribed_topic_names": []}, {"rack_id": "rack"}, *({"member_epoch": each} for each in (-2, epoch - 1, epoch + 1))]
        while not is_valid and self.random.random() < 0.2:
            request = attrs.evolve(request, **self.random.choice(mistakes))
        response = self.pair.send(request, 1, ignore=PACED)
        if response.error_code != ErrorCode.INVALID_REQUEST:
            self.epochs[member_id] = max(response.member_epoch, 0)
        if response.member_epoch > 0:
            self.wait_until_initialized(request.subscribed_topic_names or [])

    def wait_until_initialized(self, names: list[str]) -> None:
        """Waits for the share coordinator, which initializes the partitions in the background."""
        wanted = set(names).intersection(self.topics)
        group = describe.DescribeShareGroupOffsetsRequestGroup(group_id=self.group_id, topics=None)
        request = describe.DescribeShareGroupOffsetsRequest(groups=[group])
        self.pair.wait(request, 1, retry=lambda response: not wanted <= {topic.topic_name for topic in response.groups[0].topics})

    def some_topics(self) -> list[str]:
        return self.random.sample([*self.topics, "missing"], self.random.randint(0, 3))

    def describe_offsets(self) -> None:
        topics = [describe.DescribeShareGroupOffsetsRequestTopic(topic_name=name, partitions=[0]) for name in self.some_topics()]
        group = describe.DescribeShareGroupOffsetsRequestGroup(group_id=self.group_id, topics=self.random.choice([topics, None]))
        self.pair.send(describe.DescribeShareGroupOffsetsRequest(groups=[group]), self.random.randint(0, 1))

    def delete_offsets(self) -> None:
        topics = [delete.DeleteShareGroupOffsetsRequestTopic(topic_name=name) for name in self.some_topics()]
        self.pair.send(delete.DeleteShareGroupOffsetsRequest(group_id=self.random.choice([self.group_id] * 5 + [""]), topics=topics), 0)

    def delete_group(self) -> None:
        self.pair.send(DeleteGroupsRequest(groups_names=[self.group_id]), 2)

    def leave_all(self) -> None:
        for member_id in self.epochs:
            self.pair.send(ShareGroupHeartbeatRequest(group_id=self.group_id, member_id=member_id, member_epoch=-1), 1)

    def alter_offsets(self) -> None:
        """Sets start offsets. raftkafka bumps the group epoch for that and Kafka does not, so no heartbeat may follow a success."""
        partitions = [alter.AlterShareGroupOffsetsRequestPartition(partition_index=index, start_offset=0) for index in (0, 7)]
        names = self.some_topics()
        topics = [alter.AlterShareGroupOffsetsRequestTopic(topic_name=name, partitions=partitions) for name in names]
        if self.pair.send(alter.AlterShareGroupOffsetsRequest(group_id=self.group_id, topics=topics), 0).error_code == ErrorCode.NONE:
            self.wait_until_initialized(names)
