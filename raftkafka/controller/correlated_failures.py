"""Removes brokers that crashed together from an ISR in one step, even though they restart one at a time.

A restarted broker leaves every ISR when it registers. After a full cluster crash, the first broker to return would thus leave an ISR of
brokers that are still down. The partition would wait for the last of them, although the first broker has all records too. So when every
member of an ISR is down, they all leave it in one change. Each has all committed records and enters the ELR (KIP-966).

The sessions tell which brokers are down. A newly active controller has not heard from any broker yet, so it rejects the registration until
the others have had time to send a heartbeat or to register.

This only applies to a broker that has lost no data. After an unclean restart, a broker leaves the ISR on its own.
"""

from __future__ import annotations

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.ids import NodeId
from raftkafka.base.observed import observed
from raftkafka.base.texts import phrase
from raftkafka.config.broker import BrokerSettings
from raftkafka.controller.decision import Decision
from raftkafka.controller.leader_changes import changes_without, changes_without_group, observe_changes
from raftkafka.controller.sessions import BrokerSessions
from raftkafka.metadata.image import MetadataImage
from raftkafka.metadata.records import BrokerRegistrationChangeRecord, Record


def decide_correlated_failure(
    image: MetadataImage, returning: NodeId, sessions: BrokerSessions, settings: BrokerSettings, now_ms: int
) -> tuple[MetadataImage, Decision]:
    """Prepares for the registration of a restarted broker that has lost no data. Returns the resulting image and the decision.

    Empties each ISR whose members are all down, and fences the brokers that are down. Raises a retriable error while it is still unclear
    which brokers those are.
    """
    others = [node_id for node_id, broker in image.brokers.items() if broker.is_active and node_id != returning]
    if any(sessions.is_undecided(node_id, now_ms) for node_id in others):
        raise ApiError(ErrorCode.DUPLICATE_BROKER_REGISTRATION, "The controller does not know yet which other brokers are alive.")
    down = frozenset(node_id for node_id in others if sessions.is_presumed_down(node_id))
    changes = changes_without_group(image, settings, down | {returning}) if down else []
    if not changes:
        return image, Decision()
    records: list[Record] = [*changes]
    events = [*observe_changes(image, changes)]
    after, _ = image.apply(changes, image.offset, image.epoch)
    for node_id in sorted(down):
        changes = changes_without(after, settings, node_id, unclean=False, down=down | {returning})
        fence = BrokerRegistrationChangeRecord(node_id=node_id, broker_epoch=image.brokers[node_id].broker_epoch, fenced=True)
        events += [
            observed("broker-fenced", node=node_id, why=phrase("reasons.unresponsive")),
            *observe_changes(after, changes),
        ]
        records += [*changes, fence]
        after, _ = after.apply([*changes, fence], image.offset, image.epoch)
    return after, Decision(records=records, observed=events)
