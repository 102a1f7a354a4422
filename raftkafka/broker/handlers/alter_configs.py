"""AlterConfigs (33), versions 0 to 2: replaces all configs of a resource. IncrementalAlterConfigs supersedes it.

- This API does not accept BROKER_LOGGER resources (KIP-412).
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import attrs

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.repeated import repeated
from raftkafka.broker.config.alter_validation import check_change
from raftkafka.broker.handlers.responder import Respond
from raftkafka.broker.requests.context import RequestContext
from raftkafka.broker.requests.forwarding import controller_error_response, forward
from raftkafka.broker.services import Services
from raftkafka.controller.admin.config_control import ConfigChange, Operation, resource_response
from raftkafka.metadata.configs import ResourceType
from raftkafka.protocol.messages.alter_configs import (
    AlterConfigsRequest,
    AlterConfigsResource,
    AlterConfigsResourceResponse,
)
from raftkafka.protocol.registry import APIS

LocalResult = AlterConfigsResourceResponse | None
"""The result of a resource on this broker, or None if the controller must decide it."""


def handle(services: Services, request: AlterConfigsRequest, context: RequestContext, respond: Respond) -> None:
    """Validates the resources and forwards the valid ones to the active controller. The response lists them in request order."""

    def decide(resource: AlterConfigsResource) -> None:
        if resource.resource_type == ResourceType.BROKER_LOGGER:
            raise ApiError(ErrorCode.INVALID_REQUEST, f"Unknown resource type {resource.resource_type}")
        changes = [ConfigChange(name=each.name, operation=Operation.SET, value=each.value) for each in resource.configs]
        check_change(services, resource.resource_type, resource.resource_name, changes)

    decide_or_forward(services, request, context, respond, decide)


error_response = controller_error_response


def decide_or_forward(
    services: Services, request: Any, context: RequestContext, respond: Respond, decide: Callable[[Any], LocalResult]
) -> None:
    """Splits the resources of a request into those that this broker handles and those that it forwards to the controller.

    `decide` returns a result, returns None to forward the resource, or raises `ApiError`. Every occurrence of a duplicated resource is
    rejected.
    """
    names = [(resource.resource_type, resource.resource_name) for resource in request.resources]
    named_twice = frozenset(repeated(names))
    results: list[LocalResult] = []
    for resource, name in zip(request.resources, names, strict=True):
        try:
            if name in named_twice:
                raise ApiError(ErrorCode.INVALID_REQUEST, "Each resource must appear at most once.")
            results.append(decide(resource))
        except ApiError as failure:
            results.append(resource_response(resource, failure))

    def completed(response: Any) -> Any:
        """Returns the results in request order, with each None replaced by the controller's next result."""
        decided = iter(response.responses)
        return attrs.evolve(response, responses=[next(decided) if each is None else each for each in results])

    remaining = [resource for resource, result in zip(request.resources, results, strict=True) if result is None]
    if remaining:
        forward(services, attrs.evolve(request, resources=remaining), context, respond, completed=completed)
    else:
        respond(completed(APIS[context.api_key].response()))
