"""Describes and alters the SCRAM credentials of users.

Invariant: a password never leaves this process. The tool sends only the salted password, hashed with the requested number of iterations.

Sources: RFC 5802 (Hi is PBKDF2 with HMAC), KIP-554.
"""

from __future__ import annotations

import re
import secrets
from collections.abc import Sequence

from raftkafka.base.errors import ErrorCode
from raftkafka.client.cluster import ClusterClient
from raftkafka.protocol.messages.alter_user_scram_credentials import (
    AlterUserScramCredentialsRequest,
    ScramCredentialDeletion,
    ScramCredentialUpsertion,
)
from raftkafka.protocol.messages.describe_user_scram_credentials import DescribeUserScramCredentialsRequest, UserName
from raftkafka.security.scram import MECHANISM_CODES, MIN_ITERATIONS, salted_password
from raftkafka.tools.configs.entities import CLIENTS, IPS, USERS, Entities
from raftkafka.tools.configs.settings_text import Change
from raftkafka.tools.errors import ToolError
from raftkafka.tools.java.errors import raise_for_error

_MECHANISM_NAMES = {number: name for name, number in MECHANISM_CODES.items()}
_CREDENTIAL = re.compile(r"(?:iterations=(-?[0-9]*),)?password=(.*)")
_SALT_BYTES = 32

_QUOTAS = ("producer_byte_rate", "consumer_byte_rate", "request_percentage", "controller_mutation_rate")
_IP_QUOTAS = ("connection_creation_rate",)


def changes_credentials(entities: Entities, change: Change) -> bool:
    """Returns whether a change affects credentials rather than quotas. Raises `ToolError` for an unknown key, or a mix of both."""
    if entities.first_type == IPS:
        unknown = [key for key in (*change.added, *change.deleted) if key not in _IP_QUOTAS]
        if unknown:
            raise ToolError(
                f"Only connection quota configs can be added for '{IPS}' using --bootstrap-server. "
                f"Unexpected config names: {','.join(unknown)}"
            )
        return False
    only_quotas = CLIENTS in entities.types
    kind, what = (CLIENTS, "quota") if only_quotas else (USERS, "quota and SCRAM credential")
    for verb, keys, collection in (("added", tuple(change.added), "Set"), ("deleted", change.deleted, "ArrayBuffer")):
        unknown = [key for key in keys if key not in _QUOTAS and (only_quotas or key not in MECHANISM_CODES)]
        if unknown:
            raise ToolError(
                f"Only {what} configs can be {verb} for '{kind}' using --bootstrap-server. "
                f"Unexpected config names: {collection}({', '.join(unknown)})"
            )
    keys = (*change.added, *change.deleted)
    if not any(key in MECHANISM_CODES for key in keys):
        return False
    if "" in entities.names:
        raise ToolError(
            "The use of --entity-default or --user-defaults is not allowed with User SCRAM Credentials using --bootstrap-server."
        )
    if any(key in _QUOTAS for key in keys):
        raise ToolError(f"Cannot alter both quota and SCRAM credential configs simultaneously for '{USERS}' using --bootstrap-server.")
    return True


async def describe_credentials(cluster: ClusterClient, names: Sequence[str]) -> None:
    """Prints the SCRAM mechanisms for which each user has credentials. If `names` is empty, it prints all users."""
    users = [UserName(name=name) for name in names] if names else None
    response = await cluster.send(DescribeUserScramCredentialsRequest(users=users))
    raise_for_error(response.error_code, response.error_message)
    for result in response.results:
        if result.error_code == ErrorCode.RESOURCE_NOT_FOUND:
            continue
        raise_for_error(result.error_code, result.error_message)
        shown = ", ".join(f"{_MECHANISM_NAMES.get(each.mechanism)}=iterations={each.iterations}" for each in result.credential_infos)
        print(f"SCRAM credential configs for user-principal '{result.user}' are {shown}")


async def alter_credentials(cluster: ClusterClient, user: str, change: Change) -> None:
    """Sets and deletes credentials of one user."""
    upsertions = [_credential(user, mechanism, text) for mechanism, text in change.added.items()]
    deletions = [ScramCredentialDeletion(name=user, mechanism=MECHANISM_CODES[mechanism]) for mechanism in change.deleted]
    response = await cluster.send_to_controller(AlterUserScramCredentialsRequest(deletions=deletions, upsertions=upsertions))
    for result in response.results:
        raise_for_error(result.error_code, result.error_message)


def _credential(user: str, mechanism: str, text: str) -> ScramCredentialUpsertion:
    match = _CREDENTIAL.fullmatch(text)
    if match is None:
        raise ToolError(
            f"Invalid credential property {mechanism.replace('-', '_')}=[hidden]. Write [password=...] or [iterations=8192,password=...]."
        )
    iterations = MIN_ITERATIONS if match[1] in (None, "", "-1") else int(match[1])
    if iterations < MIN_ITERATIONS:
        raise ToolError(f"Iterations {iterations} is less than the minimum {MIN_ITERATIONS} required for {mechanism}")
    salt = secrets.token_bytes(_SALT_BYTES)
    salted = salted_password(mechanism, match[2], salt, iterations)
    code = MECHANISM_CODES[mechanism]
    return ScramCredentialUpsertion(name=user, mechanism=code, iterations=iterations, salt=salt, salted_password=salted)
