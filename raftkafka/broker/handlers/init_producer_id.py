"""InitProducerId (22), versions 0 to 5: an id for an idempotent producer, or the next epoch of a transactional id (KIP-98).

- Without a transactional id every request gets a new producer id with epoch 0; a client that bumps its own epoch (KIP-360) sends its old
  id and epoch, and gets a new id too, as Kafka does for idempotent producers.
- A broker that has no id left and is cut off from the controller disconnects the client, so that it asks another one.
- With one its coordinator decides: whoever had it before is fenced, and the transaction that it has left open is aborted first.
- PRODUCER_FENCED is said as INVALID_PRODUCER_EPOCH before version 4.
- Version 6 (two-phase commit, KIP-939) is unstable in Kafka and not served.
"""

from __future__ import annotations

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.broker.handlers.responder import Respond
from raftkafka.broker.requests.context import RequestContext
from raftkafka.broker.requests.legacy_errors import hide_fencing
from raftkafka.broker.services import Services
from raftkafka.protocol.messages.init_producer_id import InitProducerIdRequest, InitProducerIdResponse

API_KEY = 22
FIRST_VERSION_WITH_FENCED = 4


def handle(services: Services, request: InitProducerIdRequest, context: RequestContext, respond: Respond) -> None:
    """Answers with an id from this broker's block, or with what the coordinator of the transactional id says."""
    if (request.producer_id < 0) != (request.producer_epoch < 0):
        raise ApiError(ErrorCode.INVALID_REQUEST, "a producer id goes with its epoch")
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
            respond(refuse(request, result, context.api_version))

    services.producer_ids.allocate(respond.later(allocated), context.now_ms)


def refuse(request: InitProducerIdRequest, error: ApiError, version: int) -> InitProducerIdResponse:
    """No id, and why."""
    return InitProducerIdResponse(error_code=error.code, producer_id=-1, producer_epoch=-1)
