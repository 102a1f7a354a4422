"""The names that earlier releases used for safety rules, simulation profiles and events. They still work as aliases."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path

CURRENT_NAMES: Mapping[str, str] = {
    # Safety rules, and the files of their counter-examples.
    "persist-the-vote-before-answering": "persist-vote-before-responding",
    "fsync-the-raft-log-before-answering": "fsync-raft-log-before-responding",
    "ask-before-opening-an-epoch": "pre-vote-before-election",
    "refuse-votes-while-a-leader-lives": "reject-votes-while-leader-is-alive",
    "voter-needs-its-directory": "identify-voters-by-directory-id",
    "answer-after-commit": "respond-after-commit",
    "catch-up-before-controlling": "catch-up-before-becoming-active",
    "refuse-stale-isr-proposals": "reject-stale-isr-proposals",
    "refuse-fenced-replicas-in-isr": "reject-fenced-replicas-in-isr",
    "answers-outlive-the-leadership": "resolve-pending-acks-as-follower",
    "name-the-latest-time-of-records": "set-max-timestamp-from-records",
    "sync-before-the-clean-stop-marker": "fsync-before-clean-shutdown-marker",
    "withdraw-the-clean-stop-marker": "clear-clean-shutdown-marker",
    "tell-kills-from-power-cuts": "detect-reboot-after-crash",
    "keep-tombstones-for-a-while": "retain-tombstones",
    "answer-offset-commit-when-replicated": "replicate-offset-commit-before-responding",
    "load-before-answering": "load-before-serving",
    "answer-only-within-the-session": "serve-only-with-valid-session",
    "write-acknowledgements-before-answering": "persist-share-acks-before-responding",
    "write-the-start-before-giving-records": "persist-share-start-offset-first",
    "hold-partitions-until-given-back": "revoke-before-reassigning",
    "lost-members-join-anew": "unknown-members-must-rejoin",
    "ask-for-the-right-at-every-fetch": "authorize-every-fetch",
    "a-late-end-ends-nothing": "reject-stale-end-txn",
    "offsets-count-with-their-transaction": "commit-offsets-with-transaction",
    # Simulation profiles.
    "duels": "dueling-candidates",
    "emptied": "empty-log-dirs",
    "odd": "nonstandard-batches",
    "rights": "revoked-acls",
    # Events. The digest of a simulated run covers their former names.
    "and-more-partitions": "partition-events-suppressed",
    "epoch-raised": "epoch-increased",
}
"""The current name for each former name."""

FORMER_NAMES: Mapping[str, str] = {current: former for former, current in CURRENT_NAMES.items()}


def current_path(path: Path) -> Path:
    """Returns the path of a profile or a counter-example that has been renamed. Any other path is returned unchanged."""
    if path.stem not in CURRENT_NAMES or path.exists():
        return path
    renamed = path.with_stem(CURRENT_NAMES[path.stem])
    return renamed if renamed.exists() else path
