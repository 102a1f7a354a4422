"""DescribeUserScramCredentials (50), version 0: lists the users that have SCRAM credentials, without their secrets (KIP-554)."""

from __future__ import annotations

from collections import Counter

from raftkafka.base.errors import ErrorCode
from raftkafka.broker.handlers.responder import Respond
from raftkafka.broker.requests.context import RequestContext
from raftkafka.broker.services import Services
from raftkafka.protocol.messages.describe_user_scram_credentials import (
    CredentialInfo,
    DescribeUserScramCredentialsRequest,
    DescribeUserScramCredentialsResponse,
    DescribeUserScramCredentialsResult,
)


def handle(services: Services, request: DescribeUserScramCredentialsRequest, context: RequestContext, respond: Respond) -> None:
    """Responds for each requested user, or for all users if the request lists none."""
    known: dict[str, list[CredentialInfo]] = {}
    for user, secrets in sorted(services.image.scram.users.items()):
        known.setdefault(user.name, []).append(CredentialInfo(mechanism=user.mechanism, iterations=secrets.iterations))
    named = Counter(user.name for user in request.users) if request.users else dict.fromkeys(known, 1)
    results = []
    for name, count in named.items():
        if count > 1:
            results.append(_duplicate_user(name))
        elif name in known:
            results.append(DescribeUserScramCredentialsResult(user=name, credential_infos=known[name]))
        else:
            results.append(_unknown_user(name))
    respond(DescribeUserScramCredentialsResponse(results=results))


def _unknown_user(user: str) -> DescribeUserScramCredentialsResult:
    message = f"Attempt to describe a user credential that does not exist: {user}"
    return DescribeUserScramCredentialsResult(user=user, error_code=ErrorCode.RESOURCE_NOT_FOUND, error_message=message)


def _duplicate_user(user: str) -> DescribeUserScramCredentialsResult:
    message = f"Cannot describe SCRAM credentials for the same user twice in a single request: {user}"
    return DescribeUserScramCredentialsResult(user=user, error_code=ErrorCode.DUPLICATE_RESOURCE, error_message=message)
