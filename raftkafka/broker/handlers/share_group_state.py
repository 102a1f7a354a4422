"""The requests that brokers send to the share coordinator (KIP-932).

They are InitializeShareGroupState (83), ReadShareGroupState (84), WriteShareGroupState (85), DeleteShareGroupState (86) and
ReadShareGroupStateSummary (87). `coordinator.share_states` describes each of them. A share-partition that another broker coordinates gets
NOT_COORDINATOR.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from raftkafka.base.errors import ApiError, DecodeError, ErrorCode
from raftkafka.base.ids import PartitionKey
from raftkafka.broker.coordinators.share_state_messages import requested_partitions, requests_in, response_of
from raftkafka.broker.handlers.responder import Respond
from raftkafka.broker.handlers.share_group_heartbeat import require_share_groups
from raftkafka.broker.requests.context import RequestContext
from raftkafka.broker.services import Services
from raftkafka.coordinator.share_states import ShareStateResult, StateApi
from raftkafka.coordinator.timers import Instant
from raftkafka.protocol.registry import APIS


def handle(services: Services, request: Any, context: RequestContext, respond: Respond) -> None:
    """Responds with a result for each share-partition.

    Late or repeated copy: A summary changes nothing. A read or write from an older leader epoch is rejected, and a repeated read changes
    nothing. An initialization, write or deletion is rejected if a coordinator has changed since it was sent (`share_state_fence`), or if
    its sender has used a newer link (`PeerLinks`). A group that was deleted and created again rejects a write for the old group, because
    the leader has not read the new state. A recreated topic has a new topic id.
    """
    require_share_groups(services)
    api = StateApi(context.api_key)
    try:
        requests = requests_in(request)
    except DecodeError as error:
        raise ApiError(ErrorCode.INVALID_REQUEST, str(error)) from None

    def on_response(results: Mapping[PartitionKey, ShareStateResult], _: Instant) -> None:
        respond(response_of(api, results))

    services.share.receive_state_requests(api, request.group_id, requests, respond.later(on_response), context.instant)


def error_response(request: Any, error: ApiError, version: int) -> Any:
    """Builds a response with this error for every share-partition."""
    api = next(each for each in StateApi if APIS[each].request is type(request))
    failure = ShareStateResult(error_code=error.code, error_message=error.message or None)
    return response_of(api, dict.fromkeys(requested_partitions(request), failure))
