"""AlterConfigs (33), versions 0 to 2: replaces all configs of a resource. IncrementalAlterConfigs supersedes it.

- This API does not accept BROKER_LOGGER resources (KIP-412).
"""

from __future__ import annotations

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.broker.config.alter_validation import check_change, merge, split_local_and_forwarded
from raftkafka.broker.handlers.responder import Respond
from raftkafka.broker.requests.context import RequestContext
from raftkafka.broker.requests.forwarding import controller_error_response, forward
from raftkafka.broker.services import Services
from raftkafka.controller.admin.config_control import ConfigChange, Operation, resource_response
from raftkafka.metadata.configs import ResourceType
from raftkafka.protocol.messages.alter_configs import AlterConfigsRequest, AlterConfigsResource, AlterConfigsResponse


def handle(services: Services, request: AlterConfigsRequest, context: RequestContext, respond: Respond) -> None:
    """Validates the resources and forwards the valid ones to the active controller. The response lists them in request order."""

    def decide(resource: AlterConfigsResource) -> None:
        if resource.resource_type == ResourceType.BROKER_LOGGER:
            raise ApiError(ErrorCode.INVALID_REQUEST, f"Unknown resource type {resource.resource_type}")
        changes = [ConfigChange(name=each.name, operation=Operation.SET, value=each.value) for each in resource.configs]
        check_change(services, resource.resource_type, resource.resource_name, changes)

    local_results, remaining = split_local_and_forwarded(request.resources, decide, resource_response)

    def completed(response: AlterConfigsResponse) -> AlterConfigsResponse:
        return AlterConfigsResponse(throttle_time_ms=response.throttle_time_ms, responses=merge(local_results, response.responses))

    if not remaining:
        respond(completed(AlterConfigsResponse()))
        return
    forwarded = AlterConfigsRequest(resources=remaining, validate_only=request.validate_only)
    forward(services, forwarded, context, respond, completed=completed)


error_response = controller_error_response
