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
_WORDS = {
    AclResource.TOPIC: "Topic",
    AclResource.GROUP: "Group",
    AclResource.CLUSTER: "Cluster",
    AclResource.TRANSACTIONAL_ID: "Transactional Id",
}


@attrs.frozen
class Question:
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
class Verdict:
    """The result of a check.

    `request` is the authorized part of the request, or None if nothing is authorized. The list holds each denied part with its error.
    `finish` modifies the response before it is sent.
    """

    request: Any | None
    refused: list[tuple[Any, ApiError]] = attrs.field(factory=list)
    finish: Callable[[Any], None] | None = None


Judge = Callable[[Question], Verdict]


def client_of(services: Services, context: RequestContext) -> Client | None:
    """Returns the client that sent a request, or None if there is no authorizer and every operation is allowed."""
    if services.authorizer is None:
        return None
    return Client(services.authorizer, context.connection.principal, context.client_host)


def refusal(resource_type: AclResource) -> ApiError:
    """Returns the authorization error for a resource type."""
    return ApiError(CODES[resource_type], f"{_WORDS[resource_type]} authorization failed.")


def free(question: Question) -> Verdict:
    """Allows the request for every client."""
    return Verdict(question.request)


def of_cluster(*operations: Operation) -> Judge:
    """Returns a check that requires at least one of these operations on the cluster."""

    def judge(question: Question) -> Verdict:
        if not any(question.client.may_of_cluster(operation) for operation in operations):
            raise refusal(AclResource.CLUSTER)
        return Verdict(question.request)

    return judge


def whole(resource_type: AclResource, operation: Operation, field: str) -> Judge:
    """Returns a check that denies the whole request unless the operation is allowed on the resource named in `field`."""

    def judge(question: Question) -> Verdict:
        if not question.client.may(operation, resource_type, getattr(question.request, field) or ""):
            raise refusal(resource_type)
        return Verdict(question.request)

    return judge


def each(resource_type: AclResource, operation: Operation, field: str) -> Judge:
    """Returns a check that removes the unauthorized items from the list in `field`. An unknown topic id is left for the
    handler to reject.
    """

    def judge(question: Question) -> Verdict:
        def may(item: Any) -> bool:
            name = question.topic_name(item) if resource_type == AclResource.TOPIC else item
            return name is None or question.client.may(operation, resource_type, name)

        return split(question.request, field, may, refusal(resource_type))

    return judge


def split(request: Any, field: str, may: Callable[[Any], bool], error: ApiError) -> Verdict:
    """Splits the list in `field` into the items that `may` allows and the items that are denied with `error`."""
    items: Sequence[Any] = getattr(request, field) or ()
    refused = [item for item in items if not may(item)]
    if not refused:
        return Verdict(request)
    part = attrs.evolve(request, **{field: refused})
    allowed = [item for item in items if may(item)]
    return Verdict(attrs.evolve(request, **{field: allowed}) if allowed else None, [(part, error)])


def all_of(*judges: Judge) -> Judge:
    """Returns a check that runs the given checks in order. Each one sees only the part of the request that the earlier ones allowed."""

    def judge(question: Question) -> Verdict:
        verdict = Verdict(question.request)
        for one in judges:
            if verdict.request is None:
                break
            further = one(attrs.evolve(question, request=verdict.request))
            verdict = Verdict(further.request, verdict.refused + further.refused, _both(verdict.finish, further.finish))
        return verdict

    return judge


def any_of(first: Judge, otherwise: Judge) -> Judge:
    """Returns a check that runs `first`, and falls back to `otherwise` if `first` denies the whole request."""

    def judge(question: Question) -> Verdict:
        try:
            return first(question)
        except ApiError:
            return otherwise(question)

    return judge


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
