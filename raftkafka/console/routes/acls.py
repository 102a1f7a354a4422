"""Routes that list, add and delete ACLs. Resource types, operations and permissions have their names in Kafka, such as TOPIC and READ."""

from __future__ import annotations

import enum
from collections.abc import Iterable
from typing import Any, TypeVar

from starlette.requests import Request
from starlette.routing import Route

from raftkafka.base.errors import ErrorCode
from raftkafka.client.cluster import ClusterClient
from raftkafka.console.console import Console
from raftkafka.console.handlers import BadRequest, string_field
from raftkafka.metadata.acls import AclResource, Operation, Pattern, Permission
from raftkafka.protocol.messages.create_acls import AclCreation, CreateAclsRequest
from raftkafka.protocol.messages.delete_acls import DeleteAclsFilter, DeleteAclsRequest
from raftkafka.protocol.messages.describe_acls import DescribeAclsRequest
from raftkafka.tools.acls import OPERATIONS
from raftkafka.tools.java.errors import raise_for_error

Member = TypeVar("Member", bound=enum.Enum)


def routes(console: Console) -> list[Route]:
    """Returns the routes of this module."""
    return [console.get("/api/acls", show), console.post("/api/acls/add", add), console.post("/api/acls/delete", delete)]


async def show(cluster: ClusterClient, _: Request) -> dict[str, Any]:
    """Returns all ACLs, and the valid operations of each resource type. `enabled` is false if the cluster has no authorizer."""
    request = DescribeAclsRequest(
        resource_type_filter=AclResource.ANY,
        resource_name_filter=None,
        pattern_type_filter=Pattern.ANY,
        operation=Operation.ANY,
        permission_type=Permission.ANY,
    )
    response = await cluster.send(request)
    if response.error_code == ErrorCode.SECURITY_DISABLED:
        return {"enabled": False, "acls": [], "operations": {}}
    raise_for_error(response.error_code, response.error_message)
    acls = [
        {
            "principal": acl.principal,
            "type": AclResource(resource.resource_type).name,
            "name": resource.resource_name,
            "pattern": Pattern(resource.pattern_type).name,
            "operation": Operation(acl.operation).name,
            "permission": Permission(acl.permission_type).name,
            "host": acl.host,
        }
        for resource in response.resources
        for acl in resource.acls
    ]
    operations = {kind.name: [each.name for each in sorted(valid)] for kind, valid in OPERATIONS.items()}
    return {"enabled": True, "acls": sorted(acls, key=lambda acl: tuple(acl.values())), "operations": operations}


async def add(cluster: ClusterClient, body: dict[str, Any]) -> dict[str, Any]:
    """Adds one ACL for each of the `operations`."""
    operations = body.get("operations")
    if not isinstance(operations, list) or not operations:
        raise BadRequest("Select at least one operation.")
    creations = [_acl({**body, "operation": operation}) for operation in operations]
    for result in (await cluster.send_to_controller(CreateAclsRequest(creations=creations))).results:
        raise_for_error(result.error_code, result.error_message)
    return {}


async def delete(cluster: ClusterClient, body: dict[str, Any]) -> dict[str, Any]:
    """Deletes exactly one ACL, which the body describes as `show` does."""
    acl = _acl(body)
    exact = DeleteAclsFilter(
        resource_type_filter=acl.resource_type,
        resource_name_filter=acl.resource_name,
        pattern_type_filter=acl.resource_pattern_type,
        principal_filter=acl.principal,
        host_filter=acl.host,
        operation=acl.operation,
        permission_type=acl.permission_type,
    )
    result = (await cluster.send_to_controller(DeleteAclsRequest(filters=[exact]))).filter_results[0]
    for each in (result, *result.matching_acls):
        raise_for_error(each.error_code, each.error_message)
    if not result.matching_acls:
        raise BadRequest("This ACL does not exist. It may have been deleted already.")
    return {}


def _acl(body: dict[str, Any]) -> AclCreation:
    """Parses one ACL. The filter value ANY is rejected, so a deletion cannot match more than one ACL."""
    return AclCreation(
        resource_type=_member(body, "type", OPERATIONS),
        resource_name=string_field(body, "name"),
        resource_pattern_type=_member(body, "pattern", (Pattern.LITERAL, Pattern.PREFIXED)),
        principal=string_field(body, "principal"),
        host=string_field(body, "host"),
        operation=_member(body, "operation", (each for each in Operation if each > Operation.ANY)),
        permission_type=_member(body, "permission", (Permission.ALLOW, Permission.DENY)),
    )


def _member(body: dict[str, Any], key: str, allowed: Iterable[Member]) -> Member:
    by_name, name = {each.name: each for each in allowed}, string_field(body, key)
    if name not in by_name:
        raise BadRequest(f"`{key}` must be one of {', '.join(by_name)}, not {name[:40]!r}.")
    return by_name[name]
