"""Leadership transfer (thesis 3.10): the leader hands over to another voter without waiting for an election timeout.

The leader stops accepting proposals, brings the target's log up to date, and sends it `TimeoutNow`. The target skips the pre-vote, and the
voters ignore leader stickiness. If the transfer does not complete in time, the leader accepts proposals again.
"""

from __future__ import annotations

from raftkafka.base.ids import NodeId
from raftkafka.raft.messages import TimeoutNow
from raftkafka.raft.roles import Leader, Transfer
from raftkafka.raft.state import RaftState


def begin_transfer(state: RaftState, target: NodeId | None, now_ms: int) -> bool:
    """Starts a transfer to `target`, by default the most up-to-date live voter. Returns False if no transfer is possible."""
    role = state.role
    if not isinstance(role, Leader):
        return False
    if target is None:
        alive_since_ms = now_ms - 2 * state.config.heartbeat_interval_ms
        candidates = [
            r for r in role.replicas.values() if r.is_voter and r.contact_ms >= alive_since_ms and r.node_id not in state.lost_peers
        ]
        target = max(candidates, key=lambda r: (r.match_offset, -r.node_id)).node_id if candidates else None
    if target is None or target not in role.replicas or not role.replicas[target].is_voter:
        return False
    role.transfer = Transfer(target=target, deadline_ms=now_ms + state.config.election_timeout_min_ms)
    state.observe("transferring-leadership", target=target, epoch=state.epoch)
    return True


def maybe_send_timeout_now(state: RaftState, role: Leader) -> None:
    """Sends `TimeoutNow` to the transfer target once it has the whole log."""
    transfer = role.transfer
    if transfer is not None and not transfer.timeout_now_sent and role.replicas[transfer.target].match_offset >= state.log.end_offset:
        transfer.timeout_now_sent = True
        state.send(transfer.target, TimeoutNow(epoch=state.epoch))
