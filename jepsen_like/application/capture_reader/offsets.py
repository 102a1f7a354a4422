"""Reads the offsets that clients committed, and those that they looked up."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from jepsen_like.application.capture_reader.leaders import Topics
from jepsen_like.application.capture_reader.pending import Pending
from jepsen_like.application.observations import Commit, Lookup, Observations
from raftkafka.protocol.api_keys import ApiKey


class OffsetReader:
    """Adds the commits and lookups to the observations."""

    def __init__(self, seen: Observations, topics: Topics) -> None:
        self._seen = seen
        self._topics = topics

    def read_commit_request(self, pending: Pending) -> None:
        """Adds a commit for each partition of an OffsetCommit or TxnOffsetCommit request."""
        body = pending.body
        is_transactional = pending.header.api_key == ApiKey.TXN_OFFSET_COMMIT
        for topic in body.topics:
            for part in topic.partitions:
                partition = self._topics.partition(topic.name, topic.topic_id, part.partition_index)
                commit = Commit(
                    client=pending.request.client,
                    group=body.group_id,
                    partition=partition,
                    at_s=pending.request.at_s,
                    offset=part.committed_offset,
                    is_member=bool(body.member_id),
                    is_transactional=is_transactional,
                    producer_id=body.producer_id if is_transactional else -1,
                    has_response=False,
                )
                pending.commits[partition] = commit
                self._seen.commits.append(commit)

    def read_commit_response(self, pending: Pending, response: Any) -> None:
        """Completes the commits of a request with their error codes."""
        for topic in response.topics:
            for part in topic.partitions:
                pending.note_error(part.error_code)
                commit = pending.commits.get(self._topics.partition(topic.name, topic.topic_id, part.partition_index))
                if commit is not None:
                    commit.error = part.error_code
                    commit.has_response = True

    def read_list_offsets_response(self, pending: Pending, response: Any, at_s: float) -> None:
        self._add_lookups(pending, response.topics, at_s, group=None)

    def read_offset_fetch_response(self, pending: Pending, response: Any, at_s: float) -> None:
        """Adds the committed offsets. Up to version 7 a response has the topics of one group, and later it has a list of groups."""
        self._add_lookups(pending, response.topics, at_s, group=pending.body.group_id)
        for group in response.groups:
            pending.note_error(group.error_code)
            self._add_lookups(pending, group.topics, at_s, group=group.group_id)

    def _add_lookups(self, pending: Pending, topics: Sequence[Any], at_s: float, *, group: str | None) -> None:
        for topic in topics:
            for part in topic.partitions:
                pending.note_error(part.error_code)
                if part.error_code:
                    continue
                lookup = Lookup(
                    client=pending.request.client,
                    partition=self._topics.partition(topic.name, getattr(topic, "topic_id", b""), part.partition_index),
                    at_s=at_s,
                    offset=part.offset if group is None else part.committed_offset,
                    group=group,
                )
                self._seen.lookups.append(lookup)
