"""DescribeFailures (10002, this project's own), version 0: what failed in this broker for a reason that nobody foresaw.

It is not advertised, since Kafka's clients know nothing of it; `raftkafka cluster status` asks every node.
"""

from __future__ import annotations

from raftkafka.base.errors import ApiError
from raftkafka.broker.handlers.responder import Respond
from raftkafka.broker.requests.context import RequestContext
from raftkafka.broker.services import Services
from raftkafka.protocol.messages.describe_failures import DescribeFailuresRequest, DescribeFailuresResponse, FailurePlace

API_KEY = 10_002


def handle(services: Services, request: DescribeFailuresRequest, context: RequestContext, respond: Respond) -> None:
    """Answers at once, the most frequent first."""
    failures = services.failures
    places = [FailurePlace(place=each.place, count=each.count, last_error=each.last_error) for each in failures.by_frequency()]
    respond(DescribeFailuresResponse(count=failures.count, places=places))


def refuse(request: DescribeFailuresRequest, error: ApiError, version: int) -> DescribeFailuresResponse:
    """The error instead of an answer."""
    return DescribeFailuresResponse(error_code=error.code)
