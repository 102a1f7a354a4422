"""--delete and --delete-offsets: delete consumer groups, or their committed offsets for some topics."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from raftkafka.base.errors import ErrorCode
from raftkafka.base.ids import TopicPartition
from raftkafka.base.tables import padded, widest
from raftkafka.client.cluster import ClusterClient, FindCoordinatorFailed
from raftkafka.protocol.messages.delete_groups import DeleteGroupsRequest
from raftkafka.protocol.messages.offset_delete import OffsetDeleteRequest, OffsetDeleteRequestPartition, OffsetDeleteRequestTopic
from raftkafka.tools.command_line.options import Options
from raftkafka.tools.consumer_groups.failure import print_error
from raftkafka.tools.consumer_groups.groups import selected_groups
from raftkafka.tools.consumer_groups.scopes import known_topics, split_topics
from raftkafka.tools.java.errors import default_message, response_error
from raftkafka.tools.java.order import in_hash_map_order, string_hash

_WIDTH = 15
_WHOLE_REQUEST = (
    ErrorCode.INVALID_GROUP_ID,
    ErrorCode.GROUP_ID_NOT_FOUND,
    ErrorCode.GROUP_AUTHORIZATION_FAILED,
    ErrorCode.NON_EMPTY_GROUP,
)
_OF_PARTITIONS = (ErrorCode.GROUP_SUBSCRIBED_TO_TOPIC, ErrorCode.TOPIC_AUTHORIZATION_FAILED, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)


async def delete_groups(cluster: ClusterClient, options: Options) -> None:
    """Deletes the groups and prints the result for each."""
    names = await selected_groups(cluster, options)
    failed: dict[str, str] = {}
    for name in in_hash_map_order(names, string_hash):
        try:
            response = await cluster.send_to_coordinator(name, DeleteGroupsRequest(groups_names=[name]))
        except FindCoordinatorFailed as denied:
            failed[name] = response_error(denied.code, str(denied)).named
            continue
        result = response.results[0]
        if result.error_code != ErrorCode.NONE:
            failed[name] = response_error(result.error_code, result.error_message).named
    print_deletions("consumer", names, failed)


def print_deletions(kind: str, names: Sequence[str], failed: Mapping[str, str]) -> None:
    """Reports the deletion of "consumer" or "share" groups. `failed` has the reason for each group that remains."""
    deleted = ", ".join(f"'{name}'" for name in in_hash_map_order(names, string_hash) if name not in failed)
    if not failed:
        print(f"Deletion of requested {kind} groups ({deleted}) was successful.")
        return
    print_error(f"Deletion of some {kind} groups failed:")
    for name, why in failed.items():
        print(f"* Group '{name}' could not be deleted due to: {why}")
    if deleted:
        print(f"\nThese {kind} groups were deleted successfully: {deleted}")


async def delete_offsets(cluster: ClusterClient, options: Options) -> None:
    """Deletes a group's committed offsets for the topics, and prints the result for each partition."""
    group_id = options.required("group")
    partitions, topics = split_topics(options.texts("topic"))
    errors: dict[tuple[str, str], str] = {}
    for name, topic in (await known_topics(cluster, topics)).items():
        if topic.error_code != ErrorCode.NONE:
            errors[name, "-"] = response_error(topic.error_code).named
        partitions.extend(TopicPartition(name, each.partition_index) for each in topic.partitions)
    codes = await _deleted(cluster, group_id, list(dict.fromkeys(partitions)))
    _print_outcome(group_id, next((code for code in codes.values() if code), ErrorCode.NONE))
    rows = {(each.topic, str(each.partition)): response_error(code).named if code else "" for each, code in codes.items()} | errors
    _print_rows(rows)


async def _deleted(cluster: ClusterClient, group_id: str, partitions: list[TopicPartition]) -> Mapping[TopicPartition, ErrorCode]:
    topics: dict[str, OffsetDeleteRequestTopic] = {}
    for topic, number in partitions:
        entry = topics.setdefault(topic, OffsetDeleteRequestTopic(name=topic, partitions=[]))
        entry.partitions.append(OffsetDeleteRequestPartition(partition_index=number))
    response = await cluster.send_to_coordinator(group_id, OffsetDeleteRequest(group_id=group_id, topics=list(topics.values())))
    if response.error_code != ErrorCode.NONE:
        return dict.fromkeys(partitions, ErrorCode(response.error_code))
    return {
        TopicPartition(topic.name, each.partition_index): ErrorCode(each.error_code)
        for topic in response.topics
        for each in topic.partitions
    }


def _print_outcome(group_id: str, code: ErrorCode) -> None:
    if code == ErrorCode.NONE:
        print(f"Request succeeded for deleting offsets from group {group_id}.")
    elif code in _WHOLE_REQUEST:
        print_error(default_message(code))
    elif code in _OF_PARTITIONS:
        print_error("Encountered some partition-level error, see the follow-up details.")
    else:
        print_error(f"Encountered some unknown error: {code.name}")


def _print_rows(rows: Mapping[tuple[str, str], str]) -> None:
    ordered = sorted(rows, key=lambda row: row[0] + ("-1" if row[1] == "-" else row[1]))
    cells = [(*row, f"Error: {rows[row]}" if rows[row] else "Successful") for row in ordered]
    widths = [widest((topic for topic, _ in rows), _WIDTH), 10, _WIDTH]
    print("", *padded([("TOPIC", "PARTITION", "STATUS"), *cells], widths), sep="\n")
