"""InitProducerId (22), versions 0 to 5: allocates a producer id, or bumps the epoch of a transactional id (KIP-98).

- Without a transactional id, every request gets a new producer id with epoch 0. As in Kafka, this includes an idempotent producer that
  sends its old id and epoch (KIP-360).
- A broker that has no ids left and is isolated from the controller disconnects the client, so that the client tries another broker.
- With a transactional id, the transaction coordinator fences the previous producer and first aborts its open transaction.
- Before version 4, PRODUCER_FENCED is returned as INVALID_PRODUCER_EPOCH.
- Version 6 (two-phase commit, KIP-939) is unstable in Kafka and is not supported.
"""

from __future__ import annotations

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.broker.handlers.responder import Respond
from raftkafka.broker.requests.context import RequestContext
from raftkafka.broker.requests.legacy_errors import hide_fencing
from raftkafka.broker.services import Services
from raftkafka.protocol.messages.init_producer_id import InitProducerIdRequest, InitProducerIdResponse

FIRST_VERSION_WITH_FENCED = 4


def handle(services: Services, request: InitProducerIdRequest, context: RequestContext, respond: Respond) -> None:
    """Responds with an id from this broker's block, or passes a transactional request to the transaction coordinator."""
    if (request.producer_id == -1) != (request.producer_epoch == -1):
        raise ApiError(ErrorCode.INVALID_REQUEST, "the producer id and the producer epoch must be set together")
    if request.transactional_id is not None:

        def decided(response: InitProducerIdResponse) -> None:
            code = ErrorCode(response.error_code)
            response.error_code = hide_fencing(code, knows_fenced=context.api_version >= FIRST_VERSION_WITH_FENCED)
            respond(response)

        services.transactions.init_producer_id(request, decided, now_ms=context.now_ms, wall_ms=context.wall_ms)
        return

    def allocated(result: int | ApiError) -> None:
        if isinstance(result, int):
            respond(InitProducerIdResponse(producer_id=result, producer_epoch=0))
        elif not services.disconnect_if_isolated(context.connection):
            respond(error_response(request, result, context.api_version))

    services.producer_ids.allocate(respond.later(allocated), context.now_ms)


def error_response(request: InitProducerIdRequest, error: ApiError, version: int) -> InitProducerIdResponse:
    """Builds an error response."""
    return InitProducerIdResponse(error_code=error.code, producer_id=-1, producer_epoch=-1)
