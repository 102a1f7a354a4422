"""--delete and --delete-offsets: delete share groups, or their offsets for some topics."""

from __future__ import annotations

from raftkafka.base.errors import ErrorCode
from raftkafka.base.tables import padded, widest
from raftkafka.client.cluster import ClusterClient
from raftkafka.protocol.messages.delete_groups import DeleteGroupsRequest
from raftkafka.protocol.messages.delete_share_group_offsets import DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsRequestTopic
from raftkafka.tools.command_line.options import Options
from raftkafka.tools.consumer_groups.deleting import print_deletions
from raftkafka.tools.consumer_groups.failure import print_error
from raftkafka.tools.java.errors import default_message, response_error
from raftkafka.tools.java.order import in_hash_map_order, string_hash
from raftkafka.tools.share_groups.groups import EMPTY, WIDTH, share_groups


async def delete_groups(cluster: ClusterClient, options: Options) -> None:
    """Deletes the groups and prints the result for each."""
    known = {group.group_id: group for group in await share_groups(cluster)}
    names = list(known) if options.has("all-groups") else list(dict.fromkeys(options.texts("group")))
    failed: dict[str, str] = {}
    for name in in_hash_map_order(names, string_hash):
        if name not in known:
            failed[name] = f"java.lang.IllegalArgumentException: Group '{name}' is not a share group."
        elif known[name].group_state != EMPTY:
            failed[name] = response_error(ErrorCode.NON_EMPTY_GROUP, f"Share group '{name}' is not EMPTY.").named
        else:
            response = await cluster.send_to_coordinator(name, DeleteGroupsRequest(groups_names=[name]))
            result = response.results[0]
            if result.error_code != ErrorCode.NONE:
                failed[name] = response_error(result.error_code, result.error_message).named
    print_deletions("share", names, failed)


async def delete_offsets(cluster: ClusterClient, options: Options) -> None:
    """Deletes a group's offsets for the topics, and prints the result for each topic."""
    group_id, topics = options.required("group"), list(dict.fromkeys(options.texts("topic")))
    request = DeleteShareGroupOffsetsRequest(
        group_id=group_id, topics=[DeleteShareGroupOffsetsRequestTopic(topic_name=topic) for topic in topics]
    )
    response = await cluster.send_to_coordinator(group_id, request)
    rows = {topic: _failure(response.error_code, response.error_message) for topic in topics}
    if response.error_code != ErrorCode.NONE:
        print_error(response.error_message or default_message(response.error_code))
    for topic in response.responses:
        rows[topic.topic_name] = _failure(topic.error_code, topic.error_message)
    print("", *padded([("TOPIC", "STATUS"), *sorted(rows.items())], [widest(rows, WIDTH)]), sep="\n")


def _failure(code: int, message: str | None) -> str:
    return "Successful" if code == ErrorCode.NONE else f"Error: {message or default_message(code)}"
