"""DescribeFailures (10002, specific to raftkafka), version 0: returns the unexpected errors that have occurred in this broker.

The API is not advertised, because Kafka clients do not know it. `raftkafka cluster status` sends it to every node.
"""

from __future__ import annotations

from raftkafka.base.errors import ApiError
from raftkafka.broker.handlers.responder import Respond
from raftkafka.broker.requests.context import RequestContext
from raftkafka.broker.services import Services
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.protocol.messages.describe_failures import DescribeFailuresRequest, DescribeFailuresResponse, FailurePlace

API_KEY = ApiKey.DESCRIBE_FAILURES


def handle(services: Services, request: DescribeFailuresRequest, context: RequestContext, respond: Respond) -> None:
    """Responds with the errors, the most frequent first."""
    failures = services.failures
    places = [FailurePlace(place=each.place, count=each.count, last_error=each.last_error) for each in failures.by_frequency()]
    respond(DescribeFailuresResponse(count=failures.count, places=places))


def error_response(request: DescribeFailuresRequest, error: ApiError, version: int) -> DescribeFailuresResponse:
    """Builds an error response."""
    return DescribeFailuresResponse(error_code=error.code)
