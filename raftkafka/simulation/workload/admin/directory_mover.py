"""An admin client that moves replicas between the log directories of a broker while the other clients run.

It describes a broker's log directories, and then requests a move to another directory of the same broker. Moves must be invisible to
producers and consumers, whose own checks detect any lost or changed records.
"""

from __future__ import annotations

from raftkafka.base.errors import ErrorCode
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.protocol.messages.alter_replica_log_dirs import AlterReplicaLogDir, AlterReplicaLogDirsRequest, AlterReplicaLogDirTopic
from raftkafka.protocol.messages.describe_log_dirs import DescribeLogDirsRequest, DescribeLogDirsResponse
from raftkafka.simulation.client import RequestLost
from raftkafka.simulation.workload.admin.periodic import PeriodicClient

EXPECTED_ERRORS = frozenset({ErrorCode.KAFKA_STORAGE_ERROR, ErrorCode.REPLICA_NOT_AVAILABLE})
"""These errors occur if the directory fails or the replica is removed between the two requests."""


class DirectoryMover(PeriodicClient):
    """Requests moves, one at a time, until `running` is false."""

    async def _run_operation(self) -> None:
        try:
            await self._move_one()
        except RequestLost as error:
            self._recording.note(self._client.name, f"log directory move failed: {error}")

    async def _move_one(self) -> None:
        rng = self._client.rng
        address = rng.choice(self._client.bootstrap)
        described: DescribeLogDirsResponse = await self._client.call(address, ApiKey.DESCRIBE_LOG_DIRS, DescribeLogDirsRequest(topics=None))
        working = [result.log_dir for result in described.results if result.error_code == ErrorCode.NONE]
        replicas = [
            (topic.name, partition.partition_index, result.log_dir)
            for result in described.results
            for topic in result.topics
            for partition in topic.partitions
        ]
        if len(working) < 2 or not replicas:
            return
        name, index, source = rng.choice(replicas)
        target = rng.choice([path for path in working if path != source] or working)
        topic = AlterReplicaLogDirTopic(name=name, partitions=[index])
        request = AlterReplicaLogDirsRequest(dirs=[AlterReplicaLogDir(path=target, topics=[topic])])
        response = await self._client.call(address, ApiKey.ALTER_REPLICA_LOG_DIRS, request)
        code = ErrorCode(response.results[0].partitions[0].error_code)
        self._recording.note(self._client.name, f"moves {name}-{index} on {address.host} from {source} to {target}: {code.name}")
        if code not in (ErrorCode.NONE, *EXPECTED_ERRORS):
            self._recording.problems.append(f"a move of {name}-{index} to {target} failed with {code.name}")
