"""Judges, and what most of them are made of."""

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
    """A request of one client, in its version, and the metadata that says what names mean."""

    client: Client
    request: Any
    version: int
    image: MetadataImage
    creates_topics: bool = False
    """Whether this broker makes a topic that is asked for and not there."""

    def topic_name(self, item: Any) -> str | None:
        """The topic that an item of the request names, by whichever of its fields; None when there is no such id."""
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
    """What is left of a request (None: nothing), what is refused of it and why, and what has to happen to the answer."""

    request: Any | None
    refused: list[tuple[Any, ApiError]] = attrs.field(factory=list)
    finish: Callable[[Any], None] | None = None


Judge = Callable[[Question], Verdict]


def client_of(services: Services, context: RequestContext) -> Client | None:
    """Who sent a request; None without an authorizer, when everybody may do everything."""
    if services.authorizer is None:
        return None
    return Client(services.authorizer, context.connection.principal, context.client_host)


def refusal(resource_type: AclResource) -> ApiError:
    """What a client is told that has no right to something of this type."""
    return ApiError(CODES[resource_type], f"{_WORDS[resource_type]} authorization failed.")


def free(question: Question) -> Verdict:
    """Everybody may."""
    return Verdict(question.request)


def of_cluster(*operations: Operation) -> Judge:
    """One of these rights to the cluster, for the whole request."""

    def judge(question: Question) -> Verdict:
        if not any(question.client.may_of_cluster(operation) for operation in operations):
            raise refusal(AclResource.CLUSTER)
        return Verdict(question.request)

    return judge


def whole(resource_type: AclResource, operation: Operation, field: str) -> Judge:
    """A right to what one field of the request names."""

    def judge(question: Question) -> Verdict:
        if not question.client.may(operation, resource_type, getattr(question.request, field) or ""):
            raise refusal(resource_type)
        return Verdict(question.request)

    return judge


def each(resource_type: AclResource, operation: Operation, field: str) -> Judge:
    """A right to each thing in a list of the request: what is refused is taken out. A topic id that nobody knows names nothing."""

    def judge(question: Question) -> Verdict:
        def may(item: Any) -> bool:
            name = question.topic_name(item) if resource_type == AclResource.TOPIC else item
            return name is None or question.client.may(operation, resource_type, name)

        return split(question.request, field, may, refusal(resource_type))

    return judge


def split(request: Any, field: str, may: Callable[[Any], bool], error: ApiError) -> Verdict:
    """The request without those items of a list that a client may not have, which are refused."""
    items: Sequence[Any] = getattr(request, field) or ()
    refused = [item for item in items if not may(item)]
    if not refused:
        return Verdict(request)
    part = attrs.evolve(request, **{field: refused})
    allowed = [item for item in items if may(item)]
    return Verdict(attrs.evolve(request, **{field: allowed}) if allowed else None, [(part, error)])


def all_of(*judges: Judge) -> Judge:
    """One after the other; each sees what the one before has left."""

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
    """The first one's word, or, where that refuses the whole, the other's."""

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
    """Adds the lists of one response to those of another."""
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
