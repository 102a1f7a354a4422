"""A broker's session lapses before any controller can have replaced the broker, and expires after a bounded wait."""

from __future__ import annotations

import attrs

from raftkafka.base.never import NEVER_MS
from raftkafka.broker.membership.session import MAX_WAIT_MS, ControllerSession, SessionState

TIMEOUT_MS = 3_000
LEASE_MS = 2_400
"""The lease is shorter than the timeout, in case this broker's clock is slow and the controller's is fast."""


@attrs.define(eq=False)
class Broker:
    """A broker that registered at 0 and has applied the metadata up to `applied`."""

    is_irreplaceable: bool = False
    applied: int = 10
    session: ControllerSession = attrs.field(init=False)

    def __attrs_post_init__(self) -> None:
        self.session = ControllerSession(
            timeout_ms=TIMEOUT_MS, applied_offset=lambda: self.applied, is_irreplaceable=lambda: self.is_irreplaceable
        )
        self.session.registered(0)

    def state_at(self, now_ms: int) -> SessionState:
        self.session.advance(now_ms)
        return self.session.state


def test_lease_counts_from_when_the_heartbeat_was_sent() -> None:
    broker = Broker()
    broker.session.renew(1_000, timeout_ms=TIMEOUT_MS, fencing_offset=5)
    assert broker.session.deadline_ms == 1_000 + LEASE_MS
    assert not broker.session.is_lost(1_000 + LEASE_MS - 1)
    assert broker.session.is_lost(1_000 + LEASE_MS)


def test_lease_follows_the_granted_timeout() -> None:
    broker = Broker()
    broker.session.renew(1_000, timeout_ms=2_000, fencing_offset=5)
    assert broker.session.deadline_ms == 2_600
    broker.session.renew(2_000, timeout_ms=10_000, fencing_offset=5)
    assert broker.session.deadline_ms == 10_000


def test_fenced_broker_regains_its_session_only_after_applying_the_fencing() -> None:
    """Its metadata image still names it as a leader when the first response arrives."""
    broker = Broker()
    broker.session.renew(9_000, timeout_ms=TIMEOUT_MS, fencing_offset=12)
    assert broker.session.is_lost(9_010)
    broker.applied = 12
    broker.session.metadata_applied()
    assert not broker.session.is_lost(9_010)


def test_session_of_the_only_voter_never_lapses() -> None:
    broker = Broker(is_irreplaceable=True)
    broker.session.revoke(5)
    assert broker.session.deadline_ms == NEVER_MS
    assert not broker.session.is_lost(NEVER_MS - 1)


def test_lapse_becomes_an_expiry_after_half_a_session() -> None:
    broker = Broker()
    assert broker.state_at(LEASE_MS) is SessionState.LAPSED
    assert broker.session.next_deadline_ms() == LEASE_MS + TIMEOUT_MS // 2
    assert broker.state_at(LEASE_MS + TIMEOUT_MS // 2 - 1) is SessionState.LAPSED
    assert broker.state_at(LEASE_MS + TIMEOUT_MS // 2) is SessionState.EXPIRED
    broker.session.renew(6_000, timeout_ms=TIMEOUT_MS, fencing_offset=5)
    assert not broker.session.is_expired(6_001)
    assert broker.state_at(6_001) is SessionState.VALID


def test_wait_is_bounded_however_long_the_session_is() -> None:
    broker = Broker()
    broker.session.renew(0, timeout_ms=60_000, fencing_offset=5)
    broker.state_at(48_000)
    assert broker.state_at(48_000 + MAX_WAIT_MS) is SessionState.EXPIRED


def test_time_for_which_the_broker_was_stalled_does_not_count_as_waiting() -> None:
    broker = Broker()
    assert not broker.session.is_expired(60_000)
    assert broker.state_at(60_000) is SessionState.LAPSED
    broker.session.stalled(30_000)
    assert broker.state_at(90_010) is SessionState.LAPSED


def test_revoked_session_is_renewed_only_by_a_later_heartbeat() -> None:
    broker = Broker()
    broker.session.renew(400, timeout_ms=TIMEOUT_MS, fencing_offset=12)
    broker.session.revoke(500)
    broker.applied = 12
    broker.session.metadata_applied()
    broker.session.renew(499, timeout_ms=TIMEOUT_MS, fencing_offset=5)
    assert broker.session.is_lost(500)
    broker.session.renew(501, timeout_ms=TIMEOUT_MS, fencing_offset=5)
    assert not broker.session.is_lost(502)
