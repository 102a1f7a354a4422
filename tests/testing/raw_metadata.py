"""Asks one broker for its metadata. A client library would choose the broker itself, and correct the response."""

from __future__ import annotations

import socket

from raftkafka.cluster.waiting import TIMEOUT_S
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.protocol.framing import encode_request, read_message, read_response_header
from raftkafka.protocol.messages.metadata import MetadataRequest, MetadataRequestTopic, MetadataResponse

VERSION = 12


def metadata_from(address: tuple[str, int], topics: list[MetadataRequestTopic] | None) -> MetadataResponse | None:
    """Returns a node's response, or None if it closes the connection."""
    request = MetadataRequest(topics=topics, allow_auto_topic_creation=False)
    with socket.create_connection(address, timeout=TIMEOUT_S) as connection, connection.makefile("rb") as stream:
        try:
            connection.sendall(encode_request(ApiKey.METADATA, VERSION, 1, "billing", request))
            frame = memoryview(stream.read(int.from_bytes(stream.read(4))))
        except ConnectionError:
            return None
    if not frame:
        return None
    _, offset = read_response_header(frame, ApiKey.METADATA, VERSION)
    return read_message(MetadataResponse, VERSION, frame, offset)[0]
