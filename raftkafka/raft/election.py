"""Leader election: the candidate's side first, then the voter's side.

When its election timeout expires, a node runs a pre-vote. If a majority would vote for it, the node increments its epoch and runs the real
election. If a majority then votes for it, the node becomes the leader.

Rules and sources
- Paper 5.2: a candidate needs the votes of a majority in one epoch. Each node votes at most once per epoch, first come first served, and
  makes its vote durable before it responds.
- Paper 5.4.1: a node only votes for a candidate whose log is at least as up to date as its own. Logs are compared by last epoch, then by
  end offset.
- Thesis 9.6, KIP-996 (pre-vote): before it increments its epoch, a node checks that it could win. A pre-vote changes neither the epoch nor
  the vote of the node that responds.
- Thesis 4.2.3 (leader stickiness): a node that has recently heard from a leader rejects votes and pre-votes, and does not adopt the
  candidate's epoch. The exception is an election that the leader requested (thesis 3.10).
- Thesis 6.2 (check quorum): a leader resigns if a majority stops responding. See `replication.check_quorum`.
- A voter that may have lost state counts only in a unanimous election. See `rejoining`.

We add two optimizations. If two nodes run a pre-vote at the same time, the one with the older log, or else the higher id, backs off. This
makes split votes rare. Also, a voter that is known to be down counts as a rejection, so a round that cannot be won ends immediately.
"""

from __future__ import annotations

from raftkafka.base.ids import NodeId
from raftkafka.base.rules import Rule
from raftkafka.base.texts import phrase
from raftkafka.raft import rejoining
from raftkafka.raft.effects import LeadershipGained
from raftkafka.raft.lease import leader_is_unreachable, leader_silence_ms, predecessor
from raftkafka.raft.messages import EntryKind, LeaderHint, ObserveRequest, VoteRequest, VoteResponse
from raftkafka.raft.replication import append_batch, new_leader
from raftkafka.raft.roles import Candidate, Follower, Leader, Prospective, Unattached
from raftkafka.raft.state import RaftState
from raftkafka.raft.voters import encode_voters

MAX_FAILED_ROUNDS = 8
"""The timeout of a round doubles after each failed round, up to this many times."""
LEADER_IS_ALIVE = phrase("reasons.leader-alive")


def on_election_timeout(state: RaftState, now_ms: int) -> None:
    """Handles the election timeout of a node that is not the leader."""
    match state.role:
        case Follower(leader_id=leader_id):
            state.observe("leader-timed-out", leader=leader_id, epoch=state.epoch)
        case Prospective() | Candidate():
            state.failed_rounds = min(state.failed_rounds + 1, MAX_FAILED_ROUNDS)
            state.observe("round-undecided", epoch=state.epoch)
        case _:
            pass
    if state.may_campaign:
        start_pre_vote(state, now_ms)
    else:
        announce_observer(state, now_ms)


def announce_observer(state: RaftState, now_ms: int) -> None:
    """Sends `ObserveRequest` to all voters and contacts. The one that is the leader starts replicating the log to this observer."""
    state.become_unattached(state.epoch, deadline_ms=now_ms + state.config.observe_interval_ms, reason=phrase("reasons.no-leader"))
    for node_id in dict.fromkeys((*state.other_voters, *state.contacts)):
        announce_to(state, node_id)


def announce_to(state: RaftState, node_id: NodeId) -> None:
    """Sends `ObserveRequest` to one node. A leader responds with the log, and any other node with a `LeaderHint` if it knows the leader."""
    state.send(node_id, ObserveRequest(epoch=state.epoch, end_offset=state.log.end_offset, directory_id=state.directory_id))


def send_leader_hint(state: RaftState, to: NodeId) -> None:
    """Sends the id of the current leader, if it is known, to a node that is looking for it."""
    if state.leader_id not in (None, to):
        state.send(to, LeaderHint(epoch=state.epoch, leader_id=state.leader_id, voters=encode_voters(state.voters)))


def start_pre_vote(state: RaftState, now_ms: int) -> None:
    """Becomes Prospective and asks the voters whether they would vote for this node. The epoch does not change. (Thesis 9.6, KIP-996)"""
    if state.config.unsafe_skips(Rule.PRE_VOTE):
        start_election(state, now_ms)
        return
    state.set_leader(None)
    state.role = Prospective(deadline_ms=now_ms + state.round_timeout_ms(), votes=state.own_vote())
    state.observe("prospective", epoch=state.epoch)
    _request_votes(state, pre_vote=True, transfer=False)
    _count_votes(state, now_ms)


def start_election(state: RaftState, now_ms: int, *, transfer: bool = False) -> None:
    """Becomes Candidate: increments the epoch, votes for itself, and requests votes once its own vote is durable. (Paper 5.2)"""
    state.write_vote(state.epoch + 1, state.node_id)
    state.role = Candidate(deadline_ms=now_ms + state.round_timeout_ms(), votes=state.own_vote(), started_ms=now_ms)
    state.set_leader(None)
    state.observe("candidate", epoch=state.epoch)
    _request_votes(state, pre_vote=False, transfer=transfer)
    _count_votes(state, now_ms)


def _request_votes(state: RaftState, *, pre_vote: bool, transfer: bool) -> None:
    request = VoteRequest(
        epoch=state.epoch,
        last_epoch=state.log.last_epoch,
        end_offset=state.log.end_offset,
        pre_vote=pre_vote,
        transfer=transfer,
        directory_id=state.directory_id,
        is_rejoining=state.is_rejoining,
    )
    for voter in state.other_voters:
        state.send(voter, request)


def on_vote_response(state: RaftState, source: NodeId, response: VoteResponse, now_ms: int) -> None:
    """Counts a granted or rejected vote. Ignores a response that belongs to an earlier round.

    Late or repeated copy: A vote counts only in the epoch that it was requested for, and once per voter. A pre-vote from an earlier round
    of the same epoch can start an election, but never counts as a vote.
    """
    if response.epoch > state.epoch:
        state.become_unattached(
            response.epoch, deadline_ms=now_ms + state.short_timeout_ms(), reason=phrase("reasons.higher-epoch", source=source)
        )
        return
    role = state.role
    round_matches = isinstance(role, Prospective if response.pre_vote else Candidate) and response.request_epoch == state.epoch
    if round_matches and source in state.voters:
        assert isinstance(role, Prospective | Candidate)
        if state.counts_as_voter(source, response.directory_id):
            role.votes[source] = response.granted
            if response.granted_while_rejoining:
                role.rejoining_votes[source] = None
            if (response.granted or response.granted_while_rejoining) and isinstance(role, Candidate):
                role.leader_heard_ms = max(role.leader_heard_ms, now_ms - response.leader_silence_ms)
                role.leader_is_unreachable = role.leader_is_unreachable and response.leader_is_unreachable
        else:
            role.votes.setdefault(source, False)  # The voter's disk was replaced, so the real voter is unlikely to respond.
        _count_votes(state, now_ms)


def _count_votes(state: RaftState, now_ms: int) -> None:
    """Ends the round as soon as the node has the votes that it needs, or can no longer get them."""
    role = state.role
    assert isinstance(role, Prospective | Candidate)
    granted = [voter for voter, is_granted in role.votes.items() if is_granted]
    rejected = [voter for voter in state.other_voters if voter not in granted and (voter in role.votes or voter in state.lost_peers)]
    has_majority = len(granted) >= state.majority and not state.is_rejoining
    can_get_majority = len(state.voters) - len(rejected) >= state.majority and not state.is_rejoining
    can_be_unanimous = all(voter in role.rejoining_votes for voter in rejected)
    if has_majority or all(voter in granted or voter in role.rejoining_votes for voter in state.voters):
        if isinstance(role, Prospective):
            start_election(state, now_ms)
        else:
            become_leader(state, now_ms, is_unanimous=not has_majority)
    elif not can_get_majority and not can_be_unanimous:
        state.observe("round-lost", epoch=state.epoch, round="pre-vote" if isinstance(role, Prospective) else "vote")
        state.role = Unattached(deadline_ms=now_ms + state.short_timeout_ms())
        state.failed_rounds = min(state.failed_rounds + 1, MAX_FAILED_ROUNDS)


def become_leader(state: RaftState, now_ms: int, *, is_unanimous: bool = False) -> None:
    """Becomes Leader after winning an election.

    The new leader appends a LEADER_CHANGE entry in its own epoch. Committing that entry also commits all earlier entries (thesis 6.4,
    KIP-595).
    """
    assert isinstance(state.role, Candidate)
    rejoining_count = len(state.role.rejoining_votes) + state.is_rejoining
    if state.is_rejoining:
        rejoining.end(state, voted_for=state.node_id)
    is_unreachable = state.role.leader_is_unreachable and leader_is_unreachable(state)
    may_lack_entries = rejoining_count >= state.majority or rejoining.ends_with_doubt(state.log)
    gained = LeadershipGained(state.epoch, state.log.end_offset, predecessor(state), is_unreachable, may_lack_entries)
    state.failed_rounds = state.votes_without_leader = 0
    state.role = new_leader(state, now_ms, election_ms=now_ms - state.role.started_ms)
    state.role.is_unanimous = is_unanimous
    state.last_leader = None
    state.observe("became-leader", epoch=state.epoch, start_offset=state.log.end_offset)
    state.set_leader(state.node_id)
    state.emit(gained)
    append_batch(state, [rejoining.DOUBT if may_lack_entries else b""], EntryKind.LEADER_CHANGE)
    if state.history.is_dynamic and state.history.last_change < 0 and state.log.start_offset == 0:
        # Copy the initial voter set into the log, because nodes that join later do not have the initial-voters file.
        append_batch(state, [encode_voters(state.voters)], EntryKind.VOTERS)


# -- the voter's side


def on_vote_request(state: RaftState, source: NodeId, request: VoteRequest, now_ms: int) -> None:
    """Grants or rejects a vote. (Paper 5.2, 5.4.1)

    Late or repeated copy: A request from an older epoch is rejected. In the current epoch the node votes at most once, so a copy gets the
    same vote or none.
    """
    if _sticks_to_leader(state, request, now_ms):
        _respond(state, source, request, LEADER_IS_ALIVE, now_ms)
        return

    # An epoch that has a leader needs no more votes. Otherwise the node votes once per epoch, and only for an up-to-date log.
    epoch_has_leader = request.epoch == state.epoch and state.leader_id is not None
    is_granted = not epoch_has_leader and _would_vote(state, source, request, epoch=request.epoch)

    # The node adopts a higher epoch even if it rejects the candidate.
    if request.epoch > state.epoch:
        state.become_unattached(
            request.epoch, deadline_ms=_deadline_in_new_epoch(state, now_ms), reason=phrase("reasons.asks-for-votes", source=source)
        )

    if is_granted:
        state.write_vote(request.epoch, source)  # The response waits until the vote is durable.
        state.role = Unattached(deadline_ms=now_ms + state.election_timeout_ms())
    _respond(state, source, request, None if is_granted else _describe_rejection(state, request), now_ms)


def on_pre_vote_request(state: RaftState, source: NodeId, request: VoteRequest, now_ms: int) -> None:
    """Tells the requester whether it would get this node's vote in the next epoch. The epoch and the vote do not change. (Thesis 9.6)

    Late or repeated copy: The request changes no durable state. At most it moves this node's election timeout.
    """
    if _sticks_to_leader(state, request, now_ms):
        rejection = LEADER_IS_ALIVE
    elif request.epoch >= state.epoch and _would_vote(state, source, request, epoch=request.epoch + 1):
        rejection = None
    else:
        rejection = _describe_rejection(state, request)
    _adjust_timing(state, source, request, now_ms, is_granted=rejection is None)
    _respond(state, source, request, rejection, now_ms)
    if rejection is not None and not state.counts_as_voter(source, request.directory_id):
        # The requester does not know that it is no longer a voter. It must ask the leader for the log, as observers do.
        send_leader_hint(state, source)


def _sticks_to_leader(state: RaftState, request: VoteRequest, now_ms: int) -> bool:
    """Returns whether the request would depose a live leader that has not asked for this election. (Thesis 4.2.3, 3.10)"""
    return request.epoch >= state.epoch and not request.transfer and state.follows_live_leader(now_ms)


def _would_vote(state: RaftState, source: NodeId, request: VoteRequest, *, epoch: int) -> bool:
    """Returns the decision of `decisions.raft.grant_vote` for an election in this epoch, unless the candidate lacks lost entries."""
    if request.end_offset < state.required_end_offset:
        return False
    return state.config.decisions.grant_vote(
        candidate_id=source,
        candidate_term=epoch,
        candidate_last_log_term=request.last_epoch,
        candidate_last_log_index=request.end_offset,
        current_term=state.epoch,
        voted_for=state.voted_for,
        last_log_term=state.log.last_epoch,
        last_log_index=state.log.end_offset,
    )


def _adjust_timing(state: RaftState, source: NodeId, request: VoteRequest, now_ms: int, *, is_granted: bool) -> None:
    """Adjusts this node's timers after a pre-vote request, so that the election ends sooner:

    - If it grants the pre-vote, it delays or abandons its own attempt so that the requester can go first. It does not wait for a
      rejoining requester, which cannot win while any voter is down.
    - If it has no live leader and its log is more up to date than the requester's, it starts its own attempt soon.
    - If it is the leader, it sends the requester a heartbeat.
    """
    role = state.role
    if is_granted and request.is_rejoining and not state.is_rejoining:
        return
    if is_granted and isinstance(role, Unattached):
        role.deadline_ms = max(role.deadline_ms, now_ms + state.short_timeout_ms())
    elif is_granted and isinstance(role, Prospective) and _wins_tie(state, source, request):
        state.observe("pre-vote-withdrawn", epoch=state.epoch, for_node=source)
        state.role = Unattached(deadline_ms=now_ms + state.round_timeout_ms())
    elif not isinstance(role, Leader) and not state.follows_live_leader(now_ms) and _candidate_log(request) < _own_log(state):
        soon_ms = state.rng.randint(state.config.first_election_min_ms, state.config.first_election_max_ms)
        role.deadline_ms = min(role.deadline_ms, now_ms + soon_ms)
    elif isinstance(role, Leader) and source in role.replicas:
        role.replicas[source].heartbeat_due = True


def _respond(state: RaftState, source: NodeId, request: VoteRequest, rejection: str | None, now_ms: int) -> None:
    round_name = "pre-vote" if request.pre_vote else "vote"
    if rejection is None:
        state.observe(f"{round_name}-granted", to=source, epoch=request.epoch)
    else:
        state.observe(f"{round_name}-rejected", to=source, epoch=request.epoch, reason=rejection)
    response = VoteResponse(
        epoch=state.epoch,
        request_epoch=request.epoch,
        pre_vote=request.pre_vote,
        granted=rejection is None and not state.is_rejoining,
        granted_while_rejoining=rejection is None and state.is_rejoining,
        directory_id=state.directory_id,
        leader_silence_ms=leader_silence_ms(state, now_ms),
        leader_is_unreachable=leader_is_unreachable(state),
    )
    state.send(source, response)


def _describe_rejection(state: RaftState, request: VoteRequest) -> str:
    """Returns the words in which the event log reports a rejected vote."""
    if request.end_offset < state.required_end_offset:
        return phrase("reasons.rejoining")
    if request.epoch < state.epoch:
        return phrase("reasons.stale-epoch", epoch=state.epoch)
    if _candidate_log(request) < _own_log(state):
        return phrase("reasons.newer-log", end=state.log.end_offset, epoch=state.log.last_epoch)
    if state.leader_id is not None:
        return phrase("reasons.epoch-has-leader", leader_id=state.leader_id)
    return phrase("reasons.voted-for-another", voted_for=state.voted_for)


def _candidate_log(request: VoteRequest) -> tuple[int, int]:
    return (request.last_epoch, request.end_offset)


def _own_log(state: RaftState) -> tuple[int, int]:
    return (state.log.last_epoch, state.log.end_offset)


def _wins_tie(state: RaftState, source: NodeId, request: VoteRequest) -> bool:
    """Returns whether the requester wins the tie between two concurrent pre-votes. The more up-to-date log wins, then the lower id."""
    if _candidate_log(request) == _own_log(state):
        return source < state.node_id
    return _candidate_log(request) > _own_log(state)


def _deadline_in_new_epoch(state: RaftState, now_ms: int) -> int:
    """Returns the election deadline after adopting a higher epoch. A follower or an unattached node keeps its current deadline."""
    match state.role:
        case Unattached(deadline_ms=deadline_ms) | Follower(deadline_ms=deadline_ms):
            return max(deadline_ms, now_ms)
        case Leader() | Prospective() | Candidate():
            return now_ms + state.round_timeout_ms()
