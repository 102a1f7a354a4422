"""Random requests to one group, which classic members and members of the consumer protocol join and leave.

The responses must not depend on timing or on the order of a hash map:
- No timeout expires, and every step ends with all requests answered. A rebalance of a classic group is therefore a single step.
- The `range` assignor orders members by instance id and member id. Only one member has a generated id and no instance id.
- Kafka chooses an arbitrary group leader among several candidates, so the leader is then not compared.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import attrs

from raftkafka.base.errors import ErrorCode
from raftkafka.group.consumer_protocol import read_assignment
from raftkafka.protocol.framing import write_versioned
from raftkafka.protocol.messages import consumer_protocol, offset_commit, offset_delete, offset_fetch, txn_offset_commit
from raftkafka.protocol.messages.consumer_group_describe import ConsumerGroupDescribeRequest
from raftkafka.protocol.messages.consumer_group_heartbeat import ConsumerGroupHeartbeatRequest, TopicPartitions
from raftkafka.protocol.messages.delete_groups import DeleteGroupsRequest
from raftkafka.protocol.messages.describe_groups import DescribeGroupsRequest
from raftkafka.protocol.messages.describe_transactions import DescribeTransactionsRequest
from raftkafka.protocol.messages.end_txn import EndTxnRequest
from raftkafka.protocol.messages.heartbeat import HeartbeatRequest
from raftkafka.protocol.messages.init_producer_id import InitProducerIdRequest
from raftkafka.protocol.messages.join_group import JoinGroupRequest, JoinGroupRequestProtocol
from raftkafka.protocol.messages.leave_group import LeaveGroupRequest, MemberIdentity
from raftkafka.protocol.messages.list_groups import ListGroupsRequest
from raftkafka.protocol.messages.sync_group import SyncGroupRequest, SyncGroupRequestAssignment
from tests.differential.pair import Pair, error_codes, on_errors

PARTITIONS = 4
TIMEOUT_MS = 900_000
PREPARING, COMPLETING, STABLE = "PreparingRebalance", "CompletingRebalance", "Stable"
PACED = {"heartbeat_interval_ms"}
"""The field that differs because members of a group that has just changed send heartbeats sooner."""


@attrs.define(eq=False)
class Client:
    """What a consumer knows about its membership. It may be outdated."""

    name: str
    instance_id: str | None = None
    member_id: str = ""
    epoch: int = 0
    owned: list[Any] = attrs.field(factory=list)
    """The assigned topics, in the form in which the client's protocol reports them."""


class GroupSequence:
    """Chooses each request from what Apache Kafka has responded so far."""

    def __init__(self, pair: Pair, *, classic: bool = True, consumer: bool = True, group_id: str = "") -> None:
        self.pair, self.random = pair, pair.random
        self.group_id = group_id or pair.name("group")
        self.topics = {name: pair.create_topic(name, PARTITIONS) for name in (pair.name("orders"), pair.name("refunds"))}
        self.classic = [Client("dynamic"), Client("static-1", "i1"), Client("static-2", "i2")] if classic else []
        # These member ids sort after all generated ones. Two clients share an instance id, which a classic member also uses.
        instance_ids = {"~a": None, "~b": None, "~c": "i1", "~d": "i1"} if consumer else {}
        self.consumers = [Client(name, instance_id, name) for name, instance_id in instance_ids.items()]
        self.transactional_id = pair.name("transaction")
        self.producer = pair.send(InitProducerIdRequest(transactional_id=self.transactional_id, transaction_timeout_ms=TIMEOUT_MS), 4)
        self.leader: str | None = ""
        """The leader of the classic group, or None if the two brokers may have chosen different members."""
        self.is_classic = True
        self.joins = 0
        self.observe()

    def step(self) -> None:
        actions: list[Callable[[], None]] = [self.commit, self.commit, self.fetch, self.commit_in_transaction, self.administer]
        actions += [self.invalid_join, self.heartbeat, self.sync, self.leave]
        actions += [self.join, self.join, self.join, self.sync, self.sync, self.heartbeat] if self.classic else []
        actions += [self.consumer_heartbeat] * (0 if not self.consumers else 2 if self.is_classic and self.classic else 9)
        self.random.choice(actions)()
        self.observe()

    def observe(self) -> None:
        """Compares the whole state of the group."""
        # Kafka describes committed state only. This request waits until everything is committed.
        everything = offset_fetch.OffsetFetchRequestGroup(group_id=self.group_id, topics=None)
        self.pair.send(offset_fetch.OffsetFetchRequest(groups=[everything], require_stable=True), 9)
        operations = self.chance(0.2)
        describe = ConsumerGroupDescribeRequest(group_ids=[self.group_id], include_authorized_operations=operations)
        (self.group,) = self.pair.send(describe, self.random.randint(0, 1)).groups
        was_classic, self.is_classic = self.is_classic, self.group.error_code != ErrorCode.NONE
        if self.is_classic or self.chance(0.1):
            request = DescribeGroupsRequest(groups=[self.group_id], include_authorized_operations=operations)
            (described,) = self.pair.send(request, self.random.randint(4, 6)).groups
            self.group = described if self.is_classic else self.group
        self.members = {member.member_id: member for member in self.group.members}
        if len(self.members) <= 1:
            self.leader = next(iter(self.members), "")
        elif not was_classic or self.leader not in self.members:
            self.leader = None

    def chance(self, probability: float) -> bool:
        return self.random.random() < probability

    def mostly(self, usual: Any, *unusual: Any) -> Any:
        return self.random.choice(unusual) if self.chance(0.1) else usual

    def identity(self, preferred: list[Client] | None = None) -> tuple[str, str | None, int]:
        """Returns the member id, instance id and epoch of a client. Each is sometimes wrong."""
        everyone = self.classic + self.consumers
        present = [client for client in preferred or everyone if client.member_id in self.members]
        client = self.random.choice(self.mostly(present or everyone, everyone))
        epoch = self.mostly(client.epoch, -1, 0, client.epoch - 1, client.epoch - 1, client.epoch + 1)
        return self.mostly(client.member_id, "", "stranger"), self.mostly(client.instance_id, None, "i1", "unknown"), epoch

    # --- the consumer protocol

    def consumer_heartbeat(self) -> None:
        client = self.random.choice(self.consumers)
        request = ConsumerGroupHeartbeatRequest(
            group_id=self.group_id, member_id=client.member_id, member_epoch=client.epoch, instance_id=client.instance_id
        )
        if client.epoch <= 0 or self.chance(0.05):
            request.member_epoch, request.topic_partitions, request.server_assignor = 0, [], "range"
            request.subscribed_topic_names, request.rebalance_timeout_ms = self.subscription(), TIMEOUT_MS
        elif self.chance(0.3 if self.classic else 0.12):
            request.member_epoch = self.random.choice([-1, -1, -2] if client.instance_id else [-1])
        else:
            request.topic_partitions = client.owned if self.chance(0.7) else None
            request.subscribed_topic_names = self.subscription() if self.chance(0.2) else None
            request.rebalance_timeout_ms = TIMEOUT_MS if self.chance(0.3) else -1
        mistakes: list[dict[str, Any]] = [{"group_id": ""}, {"member_id": " "}, {"instance_id": ""}, {"rack_id": ""}, {"rack_id": "rack"}]
        mistakes += [{"server_assignor": "unknown"}, {"rebalance_timeout_ms": -1}, {"topic_partitions": None}, {"member_epoch": -3}]
        mistakes += [{"member_epoch": client.epoch + offset} for offset in (-1, -1, 1) if client.epoch + offset]
        mistakes += [{"subscribed_topic_names": None}, {"member_epoch": -2}]
        mistakes += [{"instance_id": instance_id} for instance_id in (None, "i2", "unknown") if request.member_epoch]
        while self.chance(0.15):
            request = attrs.evolve(request, **self.random.choice(mistakes))
        response = self.pair.send(request, self.random.randint(0, 1), ignore=PACED)
        if response.error_code in (ErrorCode.UNKNOWN_MEMBER_ID, ErrorCode.FENCED_INSTANCE_ID, ErrorCode.GROUP_ID_NOT_FOUND) or (
            response.error_code == ErrorCode.FENCED_MEMBER_EPOCH and self.chance(0.5)
        ):
            client.epoch = 0
        elif response.error_code == ErrorCode.NONE and self.chance(0.9):  # otherwise the response is lost
            client.epoch = response.member_epoch
            if response.assignment is not None:
                assigned = response.assignment.topic_partitions
                client.owned = [TopicPartitions(topic_id=topic.topic_id, partitions=topic.partitions) for topic in assigned]

    def subscription(self) -> list[str]:
        orders, refunds = self.topics
        # If an assignment is due, Kafka's assignor may give every member the empty subscription of a new member.
        nothing: list[list[str]] = [] if self.group.group_state == "Assigning" else [[]]
        return self.random.choice([[orders], [orders], [orders], [orders, refunds], [refunds], [orders, "missing"], ["missing"], *nothing])

    # --- the classic protocol

    def join_request(self, client: Client, *, member_id: str) -> JoinGroupRequest:
        """Returns a request whose metadata differs from that of all earlier ones, so that a classic group rebalances."""
        self.joins += 1
        subscription = consumer_protocol.ConsumerProtocolSubscription(
            topics=[self.mostly(*self.topics)],
            user_data=self.joins.to_bytes(2),
            owned_partitions=client.owned if not self.is_classic and self.chance(0.5) else [],
        )
        return JoinGroupRequest(
            group_id=self.group_id,
            session_timeout_ms=TIMEOUT_MS,
            rebalance_timeout_ms=TIMEOUT_MS,
            member_id=member_id,
            group_instance_id=client.instance_id,
            protocol_type="consumer",
            protocols=[JoinGroupRequestProtocol(name="range", metadata=write_versioned(subscription, 1))],
        )

    def invalid_join(self) -> None:
        member_id, instance_id, _ = self.identity()
        if not self.is_classic and not self.members:
            return  # Kafka forgets an empty consumer group even if it rejects the request
        mistakes: list[dict[str, Any]] = [{"group_id": ""}, {"session_timeout_ms": 1}, {"protocol_type": ""}, {"protocols": []}]
        mistakes += [{"member_id": "stranger", "group_instance_id": each} for each in ("i1", "unknown")]
        mistakes += [{"protocol_type": "connect"}] if self.members else []
        request = self.join_request(Client("invalid", instance_id), member_id=member_id)
        for mistake in self.random.sample(mistakes, self.random.randint(1, 2)):
            request = attrs.evolve(request, **mistake)
        self.pair.send(request, self.random.randint(5, 9))

    def join(self) -> None:
        client = self.random.choice(self.classic)
        version = self.random.randint(5 if client.instance_id else 2, 9)
        restarts = client.instance_id is not None and self.chance(0.2)
        request = self.join_request(client, member_id=client.member_id if client.member_id in self.members and not restarts else "")
        if not request.member_id and client.instance_id is None and version >= 4:
            request.member_id = client.member_id = self.pair.send(request, version).member_id
            self.observe()
        replaced = next((each for each in self.members.values() if client.instance_id and client.instance_id == self.instance(each)), None)
        if self.is_classic or not self.members:
            self.join_classic_group(client, request, version, replaces=replaced is not None and not request.member_id)
        elif replaced is None or not self.downgrades_while_unstable(replaced, request):
            self.joined(client, self.pair.send(request, version))

    def instance(self, member: Any) -> str | None:
        return (member.group_instance_id if self.is_classic else member.instance_id) or None

    def downgrades_while_unstable(self, replaced: Any, request: JoinGroupRequest) -> bool:
        """Returns whether the request replaces the last member of the consumer protocol while partitions are moving.

        raftkafka then rebalances the classic group, and Kafka does not always.
        """
        is_last = all((member.member_type == 1) == (member is replaced) for member in self.members.values() if member.member_type != -1)
        topics = [name for name in self.topics if name.encode() in request.protocols[0].metadata[:40]]
        return is_last and (self.group.group_state != STABLE or replaced.subscribed_topic_names != topics)

    def join_classic_group(self, client: Client, request: JoinGroupRequest, version: int, *, replaces: bool) -> None:
        state = self.group.group_state
        others = [other for other in self.classic if other is not client and other.member_id in self.members]
        ignore = {"leader", "members"} if self.leader is None else set()
        if not others or (replaces and state == STABLE):
            self.joined(client, self.pair.send(request, version, ignore=ignore))
            return
        if replaces and state == PREPARING:
            return  # nothing would show that the request has arrived before those of the other members
        waiting = [(client, self.pair.start(request, version, connection=client.name))]

        def has_not_arrived(response: Any) -> bool:
            return bool(response.groups[0].group_state != PREPARING or len(response.groups[0].members) <= len(others))

        self.pair.wait(DescribeGroupsRequest(groups=[self.group_id]), 5, retry=has_not_arrived)
        self.heartbeat()
        self.commit()
        for other in others:
            waiting.append((other, self.pair.start(self.join_request(other, member_id=other.member_id), 9, connection=other.name)))
        for each, finish in waiting:
            self.joined(each, finish(ignore=ignore))

    def joined(self, client: Client, response: Any) -> None:
        if response.error_code == ErrorCode.NONE:
            client.member_id, client.epoch = response.member_id, response.generation_id

    def sync(self) -> None:
        member_id, instance_id, generation = self.identity(self.classic)
        if self.group.group_state == COMPLETING and member_id in self.members:
            self.complete_rebalance()
            return
        request = SyncGroupRequest(
            group_id=self.mostly(self.group_id, ""),
            generation_id=generation,
            member_id=member_id,
            group_instance_id=instance_id,
            protocol_type=self.mostly("consumer", None, "connect"),
            protocol_name=self.mostly("range", None, "sticky"),
        )
        response = self.pair.send(request, self.random.randint(3, 5))
        for client in self.classic:
            if client.member_id == member_id and response.assignment:
                topics = read_assignment(response.assignment).assigned_partitions
                client.owned = [consumer_protocol.OwnedTopicPartition(topic=each.topic, partitions=each.partitions) for each in topics]

    def complete_rebalance(self) -> None:
        """Lets all members sync. Each sends the assignments, and the broker takes those of the leader."""
        members = [client for client in self.classic if client.member_id in self.members]
        assignments = []
        for index, client in enumerate(members):
            share = list(range(index, PARTITIONS, len(members)))
            topic = consumer_protocol.AssignedTopicPartition(topic=next(iter(self.topics)), partitions=share)
            data = write_versioned(consumer_protocol.ConsumerProtocolAssignment(assigned_partitions=[topic]), 1)
            assignments.append(SyncGroupRequestAssignment(member_id=client.member_id, assignment=data))
        requests = [
            SyncGroupRequest(group_id=self.group_id, generation_id=client.epoch, member_id=client.member_id, assignments=assignments)
            for client in members
        ]
        for finish in [self.pair.start(each, self.random.randint(0, 4), connection=each.member_id) for each in requests]:
            finish()

    def heartbeat(self) -> None:
        member_id, instance_id, generation = self.identity(self.classic)
        group_id = self.mostly(self.group_id, "")
        self.pair.send(HeartbeatRequest(group_id=group_id, generation_id=generation, member_id=member_id, group_instance_id=instance_id), 4)

    def leave(self) -> None:
        identities = [self.identity()[:2] for _ in range(self.mostly(1, 0, 2, 3))]
        members = [MemberIdentity(member_id=member_id, group_instance_id=instance_id) for member_id, instance_id in identities]
        if len(members) == 1 and self.chance(0.3):
            self.pair.send(LeaveGroupRequest(group_id=self.group_id, member_id=members[0].member_id), self.random.randint(0, 2))
        else:
            self.pair.send(LeaveGroupRequest(group_id=self.mostly(self.group_id, ""), members=members), self.random.randint(3, 5))

    # --- offsets and administration

    def partitions(self) -> dict[str, list[int]]:
        """Returns some partitions by topic. A few do not exist."""
        names = self.random.sample([*self.topics, *self.mostly([], ["missing"])], self.random.randint(1, 2))
        return {name: self.random.sample(range(self.mostly(PARTITIONS, 2 * PARTITIONS)), self.random.randint(1, 2)) for name in names}

    def offsets(self, partition_type: Callable[..., Any], partitions: list[int]) -> list[Any]:
        # Kafka creates a group in memory even if it rejects all offsets for their metadata.
        too_large = "x" * 5_000 if self.group.group_state != "Dead" else ""
        offset = self.random.randrange(100)
        return [
            partition_type(partition_index=index, committed_offset=offset, committed_metadata=self.mostly("note", None, too_large))
            for index in partitions
        ]

    def committer(self) -> tuple[str, str | None, int]:
        return ("", None, -1) if self.chance(0.2) else self.identity()

    def commit(self) -> None:
        member_id, instance_id, epoch = self.committer()
        version = self.random.choice([2, 7, 8, 9, 9, 9, 10, 10])
        topics = [
            offset_commit.OffsetCommitRequestTopic(
                name=name if version < 10 else "",
                topic_id=self.topics.get(name, b"no such topic id") if version >= 10 else bytes(16),
                partitions=self.offsets(offset_commit.OffsetCommitRequestPartition, partitions),
            )
            for name, partitions in self.partitions().items()
        ]
        request = offset_commit.OffsetCommitRequest(
            group_id=self.group_id,
            generation_id_or_member_epoch=epoch,
            member_id=member_id,
            group_instance_id=instance_id if version >= 7 else None,
            topics=topics,
        )
        self.pair.send(request, version)

    def commit_in_transaction(self) -> None:
        member_id, instance_id, epoch = self.committer()
        producer = {
            "transactional_id": self.transactional_id,
            "producer_id": self.producer.producer_id,
            "producer_epoch": self.producer.producer_epoch,
        }
        topics = [
            txn_offset_commit.TxnOffsetCommitRequestTopic(
                name=name, partitions=self.offsets(txn_offset_commit.TxnOffsetCommitRequestPartition, partitions)
            )
            for name, partitions in self.partitions().items()
        ]
        request = txn_offset_commit.TxnOffsetCommitRequest(
            group_id=self.group_id, generation_id=epoch, member_id=member_id, group_instance_id=instance_id, topics=topics, **producer
        )
        response = self.pair.send(request, 5, retry=on_errors(ErrorCode.CONCURRENT_TRANSACTIONS))
        if ErrorCode.NONE in error_codes(response) and self.chance(0.6):
            self.producer = self.pair.send(EndTxnRequest(committed=self.chance(0.7), **producer), 5)
            describe = DescribeTransactionsRequest(transactional_ids=[self.transactional_id])
            self.pair.wait(describe, 0, retry=lambda state: not state.transaction_states[0].transaction_state.startswith("Complete"))

    def fetch(self) -> None:
        version, wanted = self.random.choice([1, 2, 7, 8, 9, 9, 10]), self.partitions()
        request = offset_fetch.OffsetFetchRequest(require_stable=version >= 7 and self.chance(0.5))
        if version < 8:
            request.group_id = self.group_id
            request.topics = [offset_fetch.OffsetFetchRequestTopic(name=name, partition_indexes=each) for name, each in wanted.items()]
        else:
            topics = [
                offset_fetch.OffsetFetchRequestTopics(
                    name=name, topic_id=self.topics.get(name, b"no such topic id"), partition_indexes=each
                )
                for name, each in wanted.items()
            ]
            group = offset_fetch.OffsetFetchRequestGroup(group_id=self.group_id, topics=self.mostly(topics, None, []))
            if version >= 9 and self.chance(0.7):
                group.member_id, _, group.member_epoch = self.identity()
            request.groups = [group]
        self.pair.send(request, version)

    def administer(self) -> None:
        self.random.choice([self.delete_offsets, self.delete_offsets, self.delete_group, self.list_groups])()

    def delete_offsets(self) -> None:
        topics = [
            offset_delete.OffsetDeleteRequestTopic(
                name=name, partitions=[offset_delete.OffsetDeleteRequestPartition(partition_index=index) for index in partitions]
            )
            for name, partitions in self.partitions().items()
        ]
        self.pair.send(offset_delete.OffsetDeleteRequest(group_id=self.mostly(self.group_id, ""), topics=topics), 0)

    def delete_group(self) -> None:
        group_ids = [self.group_id, *self.mostly([], [self.group_id], ["missing"])]
        self.pair.send(DeleteGroupsRequest(groups_names=group_ids), self.random.randint(0, 2))

    def list_groups(self) -> None:
        """Compares only this group, because the brokers also list the groups of other sequences."""
        request = ListGroupsRequest(
            states_filter=self.random.choice([[], [" stable"], ["EMPTY", "Reconciling", PREPARING], ["unknown"]]),
            types_filter=self.random.choice([[], [], ["Classic"], ["consumer", "share"], ["unknown"]]),
        )
        listed = []
        for broker in (self.pair.kafka, self.pair.raftkafka):
            broker.write(request, 5, "")
            listed.append([group for group in broker.read(request, 5, "").groups if group.group_id == self.group_id])
        assert listed[0] == listed[1], request
