"""Safety rules that can be disabled by name, to demonstrate what each one prevents. Never disable one in production.

A safety rule is a step of a protocol that looks optional but is not. With the rule disabled, a node behaves like a plausible but naive
implementation: it keeps working, and eventually loses data, duplicates it, or exposes data that it should hide. `raftkafka.base.rule_texts`
describes each rule, and the simulator has a stored counter-example for each.

Invariants
- This module has no effect while no rule is disabled. Each component checks its rules once, when it is constructed.
- A rule's enum value is the name that users type. It is unique, in kebab-case, and never reused for another rule.
"""

from __future__ import annotations

import difflib
import enum
from collections.abc import Iterable

from raftkafka.base.former_names import CURRENT_NAMES

BROKEN_RULES_KEY = "raftkafka.broken.rules"
"""The server.properties key that lists the safety rules to disable, separated by commas."""


class Rule(enum.Enum):
    """A safety rule that can be disabled. `rule_texts` has the descriptions."""

    # Raft: the metadata quorum.
    PERSIST_VOTE = "persist-vote-before-responding"
    FSYNC_RAFT_LOG = "fsync-raft-log-before-responding"
    SYNC_BEFORE_RENAMING = "sync-files-before-renaming-them"
    VOTE_ONCE_PER_EPOCH = "vote-once-per-epoch"
    COMPARE_LOGS = "compare-logs-before-voting"
    PRE_VOTE = "pre-vote-before-election"
    LEADER_STICKINESS = "reject-votes-while-leader-is-alive"
    CHECK_QUORUM = "resign-without-a-quorum"
    COMMIT_ONLY_OWN_EPOCH = "commit-only-own-epoch-by-counting"
    CHECK_PREVIOUS_ENTRY = "check-the-previous-entry"
    TRUNCATE_ON_CONFLICT = "truncate-only-on-conflict"
    LEADER_COUNTS_ITSELF = "count-the-leader-when-persisted"
    IDENTIFY_VOTERS_BY_DIRECTORY = "identify-voters-by-directory-id"

    # The controller.
    RESPOND_AFTER_COMMIT = "respond-after-commit"
    CATCH_UP_BEFORE_ACTIVATION = "catch-up-before-becoming-active"
    BUMP_LEADER_EPOCH = "bump-leader-epoch-on-election"
    ELECT_FROM_ISR = "elect-only-from-isr"
    MOVE_INSIDE_ISR = "move-leaders-inside-isr"
    KEEP_REMOVED_IN_ELR = "keep-removed-replicas-in-elr"
    EXCLUDE_UNCLEAN_FROM_ELR = "exclude-uncleanly-restarted-from-elr"
    REJECT_STALE_PROPOSALS = "reject-stale-isr-proposals"
    REQUIRE_BROKER_EPOCH = "require-broker-epoch-on-isr-expansion"
    REJECT_FENCED_IN_ISR = "reject-fenced-replicas-in-isr"
    FENCE_AND_MOVE_TOGETHER = "fence-and-move-leaders-together"
    CATCH_UP_BEFORE_REMOVING = "catch-up-before-removing-replicas"
    BUMP_EPOCH_ON_REMOVAL = "bump-leader-epoch-on-removal"

    # Replication.
    TRUNCATE_BY_EPOCH = "truncate-by-epoch"
    CHECK_DIVERGENCE = "check-divergence-on-fetch"
    COUNT_MAXIMAL_ISR = "count-the-maximal-isr"
    ONE_PROPOSAL = "one-isr-proposal-at-a-time"
    EXPAND_PAST_EPOCH_START = "expand-only-past-the-epoch-start"
    FREEZE_UNDER_MIN_ISR = "freeze-high-watermark-under-min-isr"
    COUNT_WHOLE_ISR = "count-every-isr-member"
    ACKS_ALL_WAITS = "acks-all-waits-for-the-high-watermark"
    RESOLVE_ACKS_AS_FOLLOWER = "resolve-pending-acks-as-follower"
    FAIL_ACKS_ON_LOG_RESTART = "fail-acks-on-log-restart"
    SERVE_BELOW_HIGH_WATERMARK = "serve-consumers-below-high-watermark"
    LATEST_AFTER_CATCH_UP = "list-latest-only-when-caught-up"
    KEEP_HIGH_WATERMARK = "never-lower-the-high-watermark"

    # Storage.
    CHECK_SEQUENCE = "deduplicate-by-producer-sequence"
    REPLICATE_PRODUCER_STATE = "derive-producer-state-from-the-log"
    SET_MAX_TIMESTAMP = "set-max-timestamp-from-records"
    RECORD_EPOCH_AT_ELECTION = "record-leader-epoch-at-election"
    SYNC_BEFORE_MARKER = "fsync-before-clean-shutdown-marker"
    CLEAR_SHUTDOWN_MARKER = "clear-clean-shutdown-marker"
    DETECT_REBOOTS = "detect-reboot-after-crash"
    VERIFY_LOGS = "verify-logs-before-election"
    REPORT_OFFLINE_REPLICAS = "report-offline-replicas"
    SCAN_AFTER_CRASH = "check-batches-after-a-crash"
    CLEAN_BELOW_HIGH_WATERMARK = "clean-only-below-the-high-watermark"
    KEEP_TOMBSTONES = "retain-tombstones"
    KEEP_PRODUCER_BATCHES = "keep-the-last-batches-of-producers"
    SWAP_ATOMICALLY = "swap-cleaned-segments-atomically"

    # Coordinators.
    REPLICATE_OFFSET_COMMITS = "replicate-offset-commit-before-responding"
    LOAD_BEFORE_SERVING = "load-before-serving"
    SERVE_WITHIN_SESSION = "serve-only-with-valid-session"
    FENCE_STALE_GENERATIONS = "fence-stale-generations"
    WAIT_FOR_ALL_MEMBERS = "wait-for-all-members"
    WRITE_ACKNOWLEDGEMENTS = "persist-share-acks-before-responding"
    WRITE_SHARE_START = "persist-share-start-offset-first"
    COUNT_RELEASES = "count-a-release-as-a-delivery"
    WAIT_FOR_REVOCATION = "revoke-before-reassigning"
    FENCE_STALE_EPOCHS = "fence-stale-member-epochs"
    UNKNOWN_MEMBERS_REJOIN = "unknown-members-must-rejoin"

    # Authorization.
    AUTHORIZE_EVERY_FETCH = "authorize-every-fetch"

    # Transactions.
    VERIFY_BEFORE_APPEND = "verify-before-the-first-append"
    DECIDE_BEFORE_MARKERS = "decide-before-writing-markers"
    FENCE_OLDER_EPOCH = "fence-the-older-epoch"
    HOLD_AT_STABLE_OFFSET = "hold-consumers-at-the-last-stable-offset"
    REJECT_STALE_END_TXN = "reject-stale-end-txn"
    REJECT_LATE_MARKERS = "reject-late-markers"
    OFFSETS_WITH_TRANSACTION = "commit-offsets-with-transaction"


Rules = frozenset[Rule]

NO_RULES: Rules = frozenset()
"""The empty set of disabled rules, which is the normal configuration."""


class UnknownRule(ValueError):
    """No safety rule has the given name. The message suggests the closest match."""


def rule_named(name: str) -> Rule:
    """Returns the safety rule with this current or former name, or raises `UnknownRule`."""
    wanted = name.strip().lower()
    by_name = {rule.value: rule for rule in Rule}
    rule = by_name.get(CURRENT_NAMES.get(wanted, wanted))
    if rule is None:
        near = difflib.get_close_matches(wanted, by_name, n=1, cutoff=0.5)
        hint = f"Did you mean {near[0]}?" if near else "`raftkafka rules` lists them."
        raise UnknownRule(f"there is no rule {name.strip()!r}. {hint}")
    return rule


def rules_named(names: str) -> Rules:
    """Parses a comma-separated list of rule names. Raises `UnknownRule` for the first unknown name."""
    return frozenset(rule_named(name) for name in names.split(",") if name.strip())


def names_of(rules: Iterable[Rule]) -> str:
    """Returns the rule names in alphabetical order, separated by commas. `rules_named` parses this format."""
    return ",".join(sorted(rule.value for rule in rules))
