"""The types of an authorization check, and the building blocks from which most checks are composed."""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Sequence
from typing import Any

import attrs

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.ids import TopicId
from raftkafka.broker.requests.context import RequestContext
from raftkafka.broker.services import Services
from raftkafka.metadata.acls import AclResource, Operation
from raftkafka.metadata.image import MetadataImage
from raftkafka.protocol.schema import field_specs
from raftkafka.security.authorizer import Client

CODES = {
    AclResource.TOPIC: ErrorCode.TOPIC_AUTHORIZATION_FAILED,
    AclResource.GROUP: ErrorCode.GROUP_AUTHORIZATION_FAILED,
    AclResource.CLUSTER: ErrorCode.CLUSTER_AUTHORIZATION_FAILED,
    AclResource.TRANSACTIONAL_ID: ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
}
_RESOURCE_NAMES = {
    AclResource.TOPIC: "Topic",
    AclResource.GROUP: "Group",
    AclResource.CLUSTER: "Cluster",
    AclResource.TRANSACTIONAL_ID: "Transactional Id",
}


@attrs.frozen
class AuthorizationRequest:
    """The input of a check: a client, its request, and the metadata image that resolves topic ids to names."""

    client: Client
    request: Any
    version: int
    image: MetadataImage
    creates_topics: bool = False
    """Whether this broker auto-creates missing topics (`auto.create.topics.enable`)."""

    def topic_name(self, item: Any) -> str | None:
        """Returns the name of the topic that an item of the request refers to by name or by id, or None if the id is unknown."""
        if isinstance(item, str):
            return item
        for field in ("name", "topic", "topic_name"):
            name = getattr(item, field, None)
            if name:
                return str(name)
        topic = self.image.topics.by_id.get(TopicId(bytes(getattr(item, "topic_id", b""))))
        return None if topic is None else topic.name


@attrs.define
class AuthorizationResult:
    """The result of an authorization check.

    `request` is the authorized part of the request, or None if nothing is authorized. `rejected` holds each denied part with its error.
    `finish` modifies the response before it is sent.
    """

    request: Any | None
    rejected: list[tuple[Any, ApiError]] = attrs.field(factory=list)
    finish: Callable[[Any], None] | None = None


AclCheck = Callable[[AuthorizationRequest], AuthorizationResult]


def client_of(services: Services, context: RequestContext) -> Client | None:
    """Returns the client that sent a request, or None if there is no authorizer and every operation is allowed."""
    if services.authorizer is None:
        return None
    return Client(services.authorizer, context.connection.principal, context.client_host)


def authorization_error(resource_type: AclResource) -> ApiError:
    """Returns the authorization error for a resource type."""
    return ApiError(CODES[resource_type], f"{_RESOURCE_NAMES[resource_type]} authorization failed.")


def allow_all(incoming: AuthorizationRequest) -> AuthorizationResult:
    """Allows the request for every client."""
    return AuthorizationResult(incoming.request)


def require_on_cluster(*operations: Operation) -> AclCheck:
    """Returns a check that requires at least one of these operations on the cluster."""

    def check(incoming: AuthorizationRequest) -> AuthorizationResult:
        if not any(incoming.client.may_on_cluster(operation) for operation in operations):
            raise authorization_error(AclResource.CLUSTER)
        return AuthorizationResult(incoming.request)

    return check


def require(resource_type: AclResource, operation: Operation, field: str) -> AclCheck:
    """Returns a check that denies the whole request unless the operation is allowed on the resource named in `field`."""

    def check(incoming: AuthorizationRequest) -> AuthorizationResult:
        if not incoming.client.may(operation, resource_type, getattr(incoming.request, field) or ""):
            raise authorization_error(resource_type)
        return AuthorizationResult(incoming.request)

    return check


def require_each(resource_type: AclResource, operation: Operation, field: str) -> AclCheck:
    """Returns a check that removes the unauthorized items from the list in `field`. An unknown topic id is left for the
    handler to reject.
    """

    def check(incoming: AuthorizationRequest) -> AuthorizationResult:
        def may(item: Any) -> bool:
            name = incoming.topic_name(item) if resource_type == AclResource.TOPIC else item
            return name is None or incoming.client.may(operation, resource_type, name)

        return split(incoming.request, field, may, authorization_error(resource_type))

    return check


def split(request: Any, field: str, may: Callable[[Any], bool], error: ApiError) -> AuthorizationResult:
    """Splits the list in `field` into the items that `may` allows and the items that are denied with `error`."""
    items: Sequence[Any] = getattr(request, field) or ()
    rejected = [item for item in items if not may(item)]
    if not rejected:
        return AuthorizationResult(request)
    part = attrs.evolve(request, **{field: rejected})
    allowed = [item for item in items if may(item)]
    return AuthorizationResult(attrs.evolve(request, **{field: allowed}) if allowed else None, [(part, error)])


def all_of(*checks: AclCheck) -> AclCheck:
    """Returns a check that runs the given checks in order. Each one sees only the part of the request that the earlier ones allowed."""

    def check(incoming: AuthorizationRequest) -> AuthorizationResult:
        outcome = AuthorizationResult(incoming.request)
        for one in checks:
            if outcome.request is None:
                break
            further = one(attrs.evolve(incoming, request=outcome.request))
            outcome = AuthorizationResult(further.request, outcome.rejected + further.rejected, _both(outcome.finish, further.finish))
        return outcome

    return check


def any_of(first: AclCheck, otherwise: AclCheck) -> AclCheck:
    """Returns a check that runs `first`, and falls back to `otherwise` if `first` denies the whole request."""

    def check(incoming: AuthorizationRequest) -> AuthorizationResult:
        try:
            return first(incoming)
        except ApiError:
            return otherwise(incoming)

    return check


def sort_like(results: list[Any], result_key: Callable[[Any], Hashable], requested: Iterable[Hashable]) -> None:
    """Sorts `results` into the order of the `requested` keys."""
    positions = {key: position for position, key in enumerate(dict.fromkeys(requested))}
    results.sort(key=lambda result: positions.get(result_key(result), len(positions)))


def join(response: Any, part: Any) -> None:
    """Appends each list field of `part` to the same field of `response`."""
    for name in field_specs(type(response)):
        more = getattr(part, name)
        if isinstance(more, list) and more:
            setattr(response, name, [*(getattr(response, name) or ()), *more])


def _both(first: Callable[[Any], None] | None, second: Callable[[Any], None] | None) -> Callable[[Any], None] | None:
    if first is None or second is None:
        return first or second

    def finish(response: Any) -> None:
        first(response)
        second(response)

    return finish
