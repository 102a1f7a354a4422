"""The capture reader finds the errors of share requests, which belong to partitions."""

from __future__ import annotations

import pytest

from jepsen_like.application.capture_reader.reader import CaptureReader
from jepsen_like.application.observations import Broker
from raftkafka.base.capture_file import Entry, EntryKind
from raftkafka.base.errors import ErrorCode
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.protocol.framing import RequestHeader, encode_request, encode_response
from raftkafka.protocol.messages import share_acknowledge, share_fetch
from raftkafka.protocol.registry import APIS

ERROR = ErrorCode.NOT_LEADER_OR_FOLLOWER


@pytest.mark.parametrize(
    ("api_key", "topic_type", "partition"),
    [
        (ApiKey.SHARE_FETCH, share_fetch.ShareFetchableTopicResponse, share_fetch.PartitionData(error_code=ERROR, records=b"")),
        (ApiKey.SHARE_FETCH, share_fetch.ShareFetchableTopicResponse, share_fetch.PartitionData(acknowledge_error_code=ERROR, records=b"")),
        (ApiKey.SHARE_ACKNOWLEDGE, share_acknowledge.ShareAcknowledgeTopicResponse, share_acknowledge.PartitionData(error_code=ERROR)),
    ],
)
def test_error_of_a_partition_is_the_error_of_its_request(api_key: int, topic_type: type, partition: object) -> None:
    header = RequestHeader(api_key, 2, 1, "app")
    request = encode_request(*header, APIS[api_key].request(group_id="workers", member_id="a"))
    response = encode_response(header, APIS[api_key].response(responses=[topic_type(topic_id=b"t" * 16, partitions=[partition])]))
    reader = CaptureReader()
    reader.read(Broker(1), Entry(EntryKind.REQUEST, 1.0, 1, memoryview(request)[4:]))
    reader.read(Broker(1), Entry(EntryKind.RESPONSE, 2.0, 1, memoryview(response)[4:]))
    assert [each.error for each in reader.observations().requests] == [ERROR]
