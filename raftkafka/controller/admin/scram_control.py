"""AlterUserScramCredentials: creates, updates and deletes SCRAM credentials.

Sources: KIP-554. The validation and its error messages match Apache Kafka 4.3.1.
"""

from __future__ import annotations

import random
from collections import Counter

from raftkafka.base.errors import ApiError, ErrorCode
from raftkafka.base.observed import observed
from raftkafka.controller.decision import Decision
from raftkafka.metadata.image import MetadataImage
from raftkafka.metadata.records import ScramRecord
from raftkafka.metadata.scram import ScramUser, decoy_key_records
from raftkafka.protocol.messages.alter_user_scram_credentials import (
    AlterUserScramCredentialsRequest,
    AlterUserScramCredentialsResponse,
    AlterUserScramCredentialsResult,
    ScramCredentialUpsertion,
    changes_of,
)
from raftkafka.security.scram import MAX_ITERATIONS, MECHANISM_CODES, MIN_ITERATIONS, credential_from

_MECHANISM_OF = {code: name for name, code in MECHANISM_CODES.items()}


def decide_decoy_key(image: MetadataImage, rng: random.Random) -> Decision:
    """Creates the decoy key, or records it again: a node that took a snapshot while it ran an older version has lost it."""
    return Decision(records=decoy_key_records(image.scram.decoy_key or rng.randbytes(32)))


def decide_alter_scram(image: MetadataImage, request: AlterUserScramCredentialsRequest, rng: random.Random) -> Decision:
    """Decides each user independently. A user that appears twice is rejected, even with two different mechanisms."""
    changes = changes_of(request)
    times = Counter(change.name for change in changes)
    results: dict[str, AlterUserScramCredentialsResult] = {}
    records = []
    for change in changes:
        if change.name in results:
            continue
        code, message = ErrorCode.NONE, None
        try:
            if times[change.name] > 1:
                raise ApiError(ErrorCode.DUPLICATE_RESOURCE, "A user credential cannot be altered twice in the same request")
            _check(change.name, change.mechanism)
            if isinstance(change, ScramCredentialUpsertion):
                records.append(_upserted(change))
            elif ScramUser(change.mechanism, change.name) in image.scram.users:
                records.append(ScramRecord(mechanism=change.mechanism, name=change.name, secrets=None))
            else:
                raise ApiError(ErrorCode.RESOURCE_NOT_FOUND, "Attempt to delete a user credential that does not exist")
        except ApiError as error:
            code, message = error.code, error.message
        results[change.name] = AlterUserScramCredentialsResult(user=change.name, error_code=code, error_message=message)
    events = [observed("scram-changed", user=each.name, mechanism=_MECHANISM_OF[each.mechanism]) for each in records]
    if records and not image.scram.decoy_key:
        records += decoy_key_records(rng.randbytes(32))
    return Decision(reply=AlterUserScramCredentialsResponse(results=list(results.values())), records=records, observed=events)


def _check(name: str, mechanism: int) -> None:
    if not name:
        raise ApiError(ErrorCode.UNACCEPTABLE_CREDENTIAL, "Username must not be empty")
    if mechanism not in _MECHANISM_OF:
        raise ApiError(ErrorCode.UNSUPPORTED_SASL_MECHANISM, "Unknown SCRAM mechanism")


def _upserted(change: ScramCredentialUpsertion) -> ScramRecord:
    if change.iterations < MIN_ITERATIONS:
        raise ApiError(ErrorCode.UNACCEPTABLE_CREDENTIAL, "Too few iterations")
    if change.iterations > MAX_ITERATIONS:
        raise ApiError(ErrorCode.UNACCEPTABLE_CREDENTIAL, "Too many iterations")
    mechanism = _MECHANISM_OF[change.mechanism]
    credential = credential_from(mechanism, bytes(change.salted_password), bytes(change.salt), change.iterations)
    secrets = (credential.salt, credential.stored_key, credential.server_key, credential.iterations)
    return ScramRecord(mechanism=change.mechanism, name=change.name, secrets=secrets)
