"""IncrementalAlterConfigs (44), versions 0 to 1: changes individual configs of topics, brokers, groups and client metrics (KIP-339).

- A change to one broker's config must be sent to that broker. A change to the cluster-wide defaults (empty name) may go to any broker.
- BROKER_LOGGER changes the levels of this broker's loggers until it restarts (KIP-412). The loggers are `root`, `raftkafka.node`,
  `raftkafka.peers` and `raftkafka.server`.

Not implemented: changing `listeners` on a running broker (the change is rejected).
"""

from __future__ import annotations

from raftkafka.broker.config.alter_validation import change_log_levels, check_change
from raftkafka.broker.handlers.alter_configs import decide_or_forward
from raftkafka.broker.handlers.responder import Respond
from raftkafka.broker.requests.context import RequestContext
from raftkafka.broker.requests.forwarding import controller_error_response
from raftkafka.broker.services import Services
from raftkafka.controller.admin.config_control import ConfigChange, resource_response
from raftkafka.metadata.configs import ResourceType
from raftkafka.protocol.messages.alter_configs import AlterConfigsResourceResponse
from raftkafka.protocol.messages.incremental_alter_configs import (
    AlterConfigsResource,
    IncrementalAlterConfigsRequest,
)


def handle(services: Services, request: IncrementalAlterConfigsRequest, context: RequestContext, respond: Respond) -> None:
    """Validates the resources and forwards the valid ones to the active controller. The response lists them in request order."""

    def decide(resource: AlterConfigsResource) -> AlterConfigsResourceResponse | None:
        return resource_response(resource) if _handle_locally(services, resource, validate_only=request.validate_only) else None

    decide_or_forward(services, request, context, respond, decide)


error_response = controller_error_response


def _handle_locally(services: Services, resource: AlterConfigsResource, *, validate_only: bool) -> bool:
    """Validates a resource and applies it if it is a log level change. Returns whether it was handled here and needs no forwarding."""
    changes = [ConfigChange(name=each.name, operation=each.config_operation, value=each.value) for each in resource.configs]
    check_change(services, resource.resource_type, resource.resource_name, changes)
    if resource.resource_type != ResourceType.BROKER_LOGGER:
        return False
    change_log_levels(services.log_levels, services.node_id, resource.resource_name, changes, validate_only=validate_only)
    return True
