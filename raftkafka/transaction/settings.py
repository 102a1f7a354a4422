"""The configs of the transaction coordinator. Each attribute is documented with its Kafka property name."""

from __future__ import annotations

import attrs

from raftkafka.base.rules import NO_RULES, Rule, Rules

CONCURRENT_TRANSACTIONS_WAIT_MS = 500
LEADER_RETRY_MS = 100
"""How long a partition leader of Apache Kafka retries adding its partition after CONCURRENT_TRANSACTIONS. Here its request waits."""


@attrs.frozen(kw_only=True)
class TransactionSettings:
    """The configs of the transaction coordinator, with Apache Kafka's defaults."""

    max_timeout_ms: int = 900_000
    """transaction.max.timeout.ms"""
    id_expiration_ms: int = 604_800_000
    """transactional.id.expiration.ms"""
    timeout_check_interval_ms: int = 10_000
    """transaction.abort.timed.out.transaction.cleanup.interval.ms"""
    expiry_check_interval_ms: int = 3_600_000
    """transaction.remove.expired.transaction.cleanup.interval.ms"""
    commit_timeout_ms: int = 5_000
    """How long a request waits for its record to be committed."""
    concurrent_transactions_wait_ms: int = CONCURRENT_TRANSACTIONS_WAIT_MS
    """How long a request waits for the previous transition or transaction before it fails with CONCURRENT_TRANSACTIONS."""
    disabled_rules: Rules = NO_RULES
    """The safety rules that are switched off for demonstration. See `base.rules`."""

    def unsafe_skips(self, rule: Rule) -> bool:
        """Returns whether the safety rule is switched off, so that the caller must take its deliberately incorrect path."""
        return rule in self.disabled_rules
