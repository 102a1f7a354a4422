"""ShareAcknowledge (79), versions 1 and 2: a share consumer acknowledges the records that it has acquired (KIP-932).

- The response is sent when the acknowledgements are written. Version 2 can also renew the acquisition locks of records (KIP-1222).
"""

from __future__ import annotations

from raftkafka.broker.authorization.records import share_read_check
from raftkafka.broker.handlers.responder import Respond
from raftkafka.broker.handlers.share_fetch import add_leader_hints
from raftkafka.broker.handlers.share_group_heartbeat import require_share_groups
from raftkafka.broker.requests.context import RequestContext
from raftkafka.broker.services import Services
from raftkafka.protocol.messages import share_acknowledge
from raftkafka.protocol.messages.share_acknowledge import ShareAcknowledgeRequest, ShareAcknowledgeResponse


def handle(services: Services, request: ShareAcknowledgeRequest, context: RequestContext, respond: Respond) -> None:
    """Responds with a result for each partition."""
    require_share_groups(services)

    def send_response(response: ShareAcknowledgeResponse) -> None:
        add_leader_hints(services, response, share_acknowledge, context.listener)
        respond(response)

    services.share.leader.acknowledge(
        request, respond.later(send_response), context.instant, connection=context.connection, authorize=share_read_check(services, context)
    )
