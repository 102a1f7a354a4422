"""DescribeAcls (29), versions 1 to 3: returns the ACLs that match a filter, grouped by resource."""

from __future__ import annotations

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.broker.handlers.responder import Respond
from raftkafka.broker.requests.context import RequestContext
from raftkafka.broker.services import Services
from raftkafka.controller.admin.acl_control import check_filter, matching_acls
from raftkafka.protocol.messages.describe_acls import AclDescription, DescribeAclsRequest, DescribeAclsResource, DescribeAclsResponse


def handle(services: Services, request: DescribeAclsRequest, context: RequestContext, respond: Respond) -> None:
    """Responds from this broker's metadata image."""
    require_authorizer(services)
    check_filter(request)
    resources: dict[tuple[int, str, int], DescribeAclsResource] = {}
    for acl in matching_acls(services.image, request):
        name = (acl.resource_type, acl.resource_name, acl.pattern)
        resource = resources.setdefault(
            name, DescribeAclsResource(resource_type=acl.resource_type, resource_name=acl.resource_name, pattern_type=acl.pattern)
        )
        resource.acls.append(
            AclDescription(principal=acl.principal, host=acl.host, operation=acl.operation, permission_type=acl.permission)
        )
    respond(DescribeAclsResponse(resources=list(resources.values())))


def require_authorizer(services: Services) -> None:
    """Raises SECURITY_DISABLED if there is no authorizer to enforce ACLs."""
    if services.authorizer is None:
        raise ApiError(ErrorCode.SECURITY_DISABLED, "No Authorizer is configured.")
