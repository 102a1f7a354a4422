"""CreateAcls adds ACLs one by one, and DeleteAcls removes the ACLs that match filters.

Sources: KIP-140, KIP-290. The validation and its error messages match Apache Kafka 4.3.1.
"""

from __future__ import annotations

from typing import Protocol

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.observed import ObservedEvent, observed
from raftkafka.controller.decision import Decision
from raftkafka.metadata.acls import CLUSTER_NAME, WILDCARD, AclResource, Operation, Pattern, Permission
from raftkafka.metadata.image import MetadataImage
from raftkafka.metadata.records import Acl, AclRecord
from raftkafka.protocol.messages.create_acls import AclCreation, AclCreationResult, CreateAclsRequest, CreateAclsResponse
from raftkafka.protocol.messages.delete_acls import (
    DeleteAclsFilterResult,
    DeleteAclsMatchingAcl,
    DeleteAclsRequest,
    DeleteAclsResponse,
)

MAX_REMOVED = 10_000
"""The maximum number of ACLs that one request can delete."""


class AclFilter(Protocol):
    """An ACL filter from DescribeAcls or DeleteAcls. None and ANY match everything."""

    resource_type_filter: int
    resource_name_filter: str | None
    pattern_type_filter: int
    principal_filter: str | None
    host_filter: str | None
    operation: int
    permission_type: int


def matches(wanted: AclFilter, acl: Acl) -> bool:
    """Returns whether the filter matches the ACL. The pattern type MATCH finds every ACL that applies to the resource name."""
    return (
        wanted.resource_type_filter in (AclResource.ANY, acl.resource_type)
        and _matches_name(wanted, acl)
        and wanted.principal_filter in (None, acl.principal)
        and wanted.host_filter in (None, acl.host)
        and wanted.operation in (Operation.ANY, acl.operation)
        and wanted.permission_type in (Permission.ANY, acl.permission)
    )


def matching_acls(image: MetadataImage, wanted: AclFilter) -> list[Acl]:
    """Returns the ACLs that match a filter, in creation order. Only a filter without a resource name and a principal scans all ACLs."""
    candidates = image.acls.rules.candidates(resource_name=wanted.resource_name_filter, principal=wanted.principal_filter)
    return [acl for acl in candidates if matches(wanted, acl)]


def check_filter(wanted: AclFilter) -> None:
    """Raises INVALID_REQUEST if the filter has an unknown enum value."""
    for name, value, known in (
        ("ResourceType", wanted.resource_type_filter, AclResource),
        ("PatternType", wanted.pattern_type_filter, Pattern),
        ("AclOperation", wanted.operation, Operation),
        ("AclPermissionType", wanted.permission_type, Permission),
    ):
        if value not in set(known) or not value:
            raise ApiError(ErrorCode.INVALID_REQUEST, f"The filter has an unknown {name}: {value}")


def decide_create_acls(image: MetadataImage, request: CreateAclsRequest) -> Decision:
    """Creates ACLs. Creating an ACL that already exists succeeds and changes nothing."""
    results, records = [], []
    for creation in request.creations:
        try:
            acl = _checked(creation)
        except ApiError as error:
            results.append(AclCreationResult(error_code=error.code, error_message=error.message))
            continue
        results.append(AclCreationResult())
        if acl not in image.acls.rules:
            records.append(AclRecord(acl=acl))
    records = list(dict.fromkeys(records))
    return Decision(reply=CreateAclsResponse(results=results), records=records, observed=[_event(each) for each in records])


def decide_delete_acls(image: MetadataImage, request: DeleteAclsRequest) -> Decision:
    """Deletes all ACLs that match the filters. If there are more than `MAX_REMOVED`, rejects the request and deletes none."""
    results, removed = [], dict[Acl, None]()
    for wanted in request.filters:
        try:
            check_filter(wanted)
        except ApiError as error:
            results.append(DeleteAclsFilterResult(error_code=error.code, error_message=error.message))
            continue
        found = matching_acls(image, wanted)
        removed.update(dict.fromkeys(found))
        results.append(DeleteAclsFilterResult(matching_acls=[_matching(acl) for acl in found]))
    if len(removed) > MAX_REMOVED:
        raise ApiError(ErrorCode.INVALID_REQUEST, f"Cannot remove more than {MAX_REMOVED} acls in a single delete operation.")
    records = [AclRecord(acl=acl, present=False) for acl in removed]
    return Decision(reply=DeleteAclsResponse(filter_results=results), records=records, observed=[_event(each) for each in records])


def acl_text(acl: Acl) -> str:
    """Returns a human-readable description of an ACL."""
    pattern = "" if acl.pattern == Pattern.LITERAL else " (prefix)"
    where = "" if acl.host == WILDCARD else f" from {acl.host}"
    verb = "may" if acl.permission == Permission.ALLOW else "may not"
    what = f"{AclResource(acl.resource_type).name} {acl.resource_name}{pattern}"
    return f"{acl.principal} {verb} {Operation(acl.operation).name} {what}{where}"


def _event(record: AclRecord) -> ObservedEvent:
    return observed("acl-changed", rule=acl_text(record.acl), change="added" if record.present else "removed")


def _matches_name(wanted: AclFilter, acl: Acl) -> bool:
    name, pattern = wanted.resource_name_filter, wanted.pattern_type_filter
    if pattern not in (Pattern.ANY, Pattern.MATCH, acl.pattern):
        return False
    if name is None or name == acl.resource_name:
        return True
    if pattern != Pattern.MATCH:
        return False
    return name.startswith(acl.resource_name) if acl.pattern == Pattern.PREFIXED else acl.resource_name == WILDCARD


def _checked(creation: AclCreation) -> Acl:
    kind = creation.resource_type
    name = creation.resource_name
    pattern = creation.resource_pattern_type
    if kind not in set(AclResource) or kind <= AclResource.ANY:
        raise _error(f"Invalid resourceType {kind}")
    if pattern not in (Pattern.LITERAL, Pattern.PREFIXED):
        raise _error(f"Invalid patternType {Pattern(pattern).name if pattern in set(Pattern) else pattern}")
    if creation.operation not in set(Operation) or creation.operation <= Operation.ANY:
        raise _error(f"Invalid operation {creation.operation}")
    if creation.permission_type not in (Permission.DENY, Permission.ALLOW):
        raise _error(f"Invalid permissionType {creation.permission_type}")
    if not name:
        raise _error("Resource name should not be empty")
    if kind == AclResource.CLUSTER and name != CLUSTER_NAME:
        raise _error(f"The only valid name for the CLUSTER resource is {CLUSTER_NAME}")
    if ":" not in creation.principal:
        raise _error(
            f"Could not parse principal from `{creation.principal}` (no colon is present separating the principal type from the name)"
        )
    if not creation.host:
        raise _error("Host should not be empty")
    return Acl(kind, name, pattern, creation.principal, creation.host, creation.operation, creation.permission_type)


def _error(reason: str) -> ApiError:
    return ApiError(ErrorCode.INVALID_REQUEST, reason)


def _matching(acl: Acl) -> DeleteAclsMatchingAcl:
    return DeleteAclsMatchingAcl(
        resource_type=acl.resource_type,
        resource_name=acl.resource_name,
        pattern_type=acl.pattern,
        principal=acl.principal,
        host=acl.host,
        operation=acl.operation,
        permission_type=acl.permission,
    )
