"""UpdateRaftVoter (key 82), version 0. Only controllers send it, to report their current endpoints to the quorum leader."""

from __future__ import annotations

from raftkafka.protocol.messages.add_raft_voter import Listener as Listener
from raftkafka.protocol.messages.kraft_control_records import KRaftVersionFeature as KRaftVersionFeature
from raftkafka.protocol.schema import INT16, INT32, STRING, UUID, array, field, message, struct


@struct
class CurrentLeader:
    leader_id: int = field(INT32, "0+", default=-1)
    leader_epoch: int = field(INT32, "0+", default=-1)
    host: str = field(STRING, "0+")
    port: int = field(INT32, "0+")


@message("0", flexible="0+")
class UpdateRaftVoterRequest:
    cluster_id: str | None = field(STRING, "0+", nullable="0+")
    current_leader_epoch: int = field(INT32, "0+")
    voter_id: int = field(INT32, "0+")
    voter_directory_id: bytes = field(UUID, "0+")
    listeners: list[Listener] = field(array(Listener), "0+")
    k_raft_version_feature: KRaftVersionFeature = field(KRaftVersionFeature, "0+")


@message("0", flexible="0+")
class UpdateRaftVoterResponse:
    throttle_time_ms: int = field(INT32, "0+")
    error_code: int = field(INT16, "0+")
    current_leader: CurrentLeader = field(CurrentLeader, "0+", tag=0)
