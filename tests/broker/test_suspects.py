"""A Metadata response that would name a crashed leader waits for the election, up to a time limit."""

from __future__ import annotations

from raftkafka.base.ids import NodeId
from raftkafka.broker.membership.suspects import GRACE_MS, HOLD_MS, RESPONSES_PER_STEP, Suspects
from raftkafka.metadata.brokers import BrokerRegistration
from raftkafka.metadata.image import MetadataImage

LEADER = NodeId(2)


def image(*, fenced: bool) -> MetadataImage:
    broker = BrokerRegistration(node_id=LEADER, broker_epoch=1, incarnation_id=bytes(16), endpoints=(), rack=None, fenced=fenced)
    return MetadataImage(cluster_id="c", brokers={LEADER: broker})


def send_request(suspects: Suspects, now_ms: int) -> list[str]:
    responses: list[str] = []
    suspects.hold(lambda: {LEADER}, lambda: responses.append("answered"), now_ms)
    return responses


def test_response_waits_only_for_the_grace_period_without_suspects() -> None:
    suspects = Suspects()
    responses = send_request(suspects, 0)
    suspects.tick(GRACE_MS)
    assert responses == ["answered"]


def test_response_waits_until_the_suspected_leader_is_fenced() -> None:
    suspects = Suspects()
    responses = send_request(suspects, 0)
    suspects.suspect(LEADER, 1)
    suspects.tick(GRACE_MS)
    suspects.image_changed(image(fenced=False))
    assert responses == []
    suspects.image_changed(image(fenced=True))
    assert responses == ["answered"]


def test_response_is_sent_when_the_leader_reconnects() -> None:
    suspects = Suspects()
    suspects.suspect(LEADER, 0)
    responses = send_request(suspects, 0)
    suspects.tick(GRACE_MS)
    suspects.cleared(LEADER)
    assert responses == ["answered"]


def test_unresolved_suspicion_times_out() -> None:
    suspects = Suspects()
    suspects.suspect(LEADER, 0)
    responses = send_request(suspects, 0)
    suspects.tick(HOLD_MS - 1)
    assert responses == []
    suspects.tick(HOLD_MS)
    assert responses == ["answered"]


def test_suspect_that_is_not_a_leader_causes_no_wait() -> None:
    suspects = Suspects()
    suspects.suspect(NodeId(3), 0)
    responses = send_request(suspects, 0)
    suspects.tick(GRACE_MS)
    assert responses == ["answered"]


def test_burst_of_responses_is_sent_a_few_at_a_time() -> None:
    suspects = Suspects()
    responses = [send_request(suspects, 0) for _ in range(3 * RESPONSES_PER_STEP)]
    for step in (1, 2, 3):
        assert suspects.next_deadline_ms() <= GRACE_MS
        suspects.tick(GRACE_MS)
        assert sum(map(len, responses)) == step * RESPONSES_PER_STEP


def test_responses_held_for_an_election_are_sent_a_few_at_a_time() -> None:
    suspects = Suspects()
    suspects.suspect(LEADER, 0)
    responses = [send_request(suspects, 0) for _ in range(3 * RESPONSES_PER_STEP)]
    for _ in range(3):
        suspects.tick(GRACE_MS)
    suspects.image_changed(image(fenced=True))
    assert sum(map(len, responses)) == RESPONSES_PER_STEP
    assert suspects.next_deadline_ms() <= GRACE_MS
    for _ in range(2):
        suspects.tick(GRACE_MS)
    assert all(each == ["answered"] for each in responses)
