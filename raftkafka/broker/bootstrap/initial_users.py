"""The first SCRAM users of a new cluster (`kafka-storage format --add-scram`, KIP-900). Adding further users requires an authenticated one.

Formatting stores them as metadata records in a file next to `meta.properties`. The first active controller appends them to the metadata
log.
"""

from __future__ import annotations

import base64
import re
import secrets

from raftkafka.base.disk import Disk
from raftkafka.base.java_text import trim
from raftkafka.broker.config.broker_config import BrokerConfig
from raftkafka.metadata.config_defs import nearest_names
from raftkafka.metadata.records import ScramRecord, decode_batch
from raftkafka.security.scram import MAX_ITERATIONS, MECHANISM_CODES, MIN_ITERATIONS, credential_from, salted_password

INITIAL_USERS_FILE = "initial-users"
_GIVEN = re.compile(r"(SCRAM-SHA-256|SCRAM-SHA-512)=\[(.*)\]", re.DOTALL)
_FIELDS = ("name", "password", "salt", "saltedpassword", "iterations")
_BASE64 = re.compile(r"(?:[A-Za-z0-9+/]{4})*(?:[A-Za-z0-9+/]{2}(?:==)?|[A-Za-z0-9+/]{3}=?)?")
_SALT_BYTES = 32


class InvalidScramUser(ValueError):
    """An `--add-scram` value is invalid. The message says why."""


def read_initial_users(disk: Disk, config: BrokerConfig) -> list[ScramRecord]:
    """Returns the users that formatting stored. Most clusters have none."""
    path = f"{config.metadata_log_dir}/{INITIAL_USERS_FILE}"
    if not disk.exists(path):
        return []
    return [record for record in decode_batch(disk.read_file(path)) if isinstance(record, ScramRecord)]


def parse_user(text: str) -> ScramRecord:
    """Parses `SCRAM-SHA-256=[name="admin",password="secret"]` as Kafka does. Raises `InvalidScramUser`, which never quotes the text.

    The quotes are optional. Further fields are `iterations`, and `salt` and `saltedpassword` in base64.
    """
    found = _GIVEN.fullmatch(trim(text))
    if found is None:
        raise InvalidScramUser("A user is given as 'SCRAM-SHA-256=[name=alice,password=alice-secret]' (or SCRAM-SHA-512).")
    mechanism, fields = found[1], _fields(found[2])
    if not fields.get("name"):
        raise InvalidScramUser("You must supply 'name' to add-scram")
    if not fields.get("password", fields.get("saltedpassword")):
        raise InvalidScramUser("You must supply one of 'password' or 'saltedpassword' to add-scram")
    if "password" not in fields and "salt" not in fields:
        raise InvalidScramUser("You must supply 'salt' with 'saltedpassword' to add-scram")
    count = re.fullmatch(r"\+?0*+([0-9]{1,9})", fields.get("iterations", str(MIN_ITERATIONS)))
    if count is None or not MIN_ITERATIONS <= (iterations := int(count[1])) <= MAX_ITERATIONS:
        raise InvalidScramUser(f"The 'iterations' value must be from {MIN_ITERATIONS} to {MAX_ITERATIONS}.")
    salt = _from_base64(fields, "salt") if "salt" in fields else secrets.token_bytes(_SALT_BYTES)
    if "password" in fields:
        salted = salted_password(mechanism, fields["password"], salt, iterations)
    else:
        salted = _from_base64(fields, "saltedpassword")
    credential = credential_from(mechanism, salted, salt, iterations)
    kept = (credential.salt, credential.stored_key, credential.server_key, credential.iterations)
    return ScramRecord(mechanism=MECHANISM_CODES[mechanism], name=fields["name"], secrets=kept)


def _fields(text: str) -> dict[str, str]:
    fields = {}
    for part in filter(trim, text.split(",")):
        name, equals, value = part.lstrip().partition("=")
        if not equals or name not in _FIELDS:
            # After a comma in a password, the name is the rest of that password. So it is shown only if it looks like a typo.
            typo = f" {name}" if equals and nearest_names(name, _FIELDS) else ""
            raise InvalidScramUser(
                f"Unknown field{typo} of a SCRAM user. The fields are {', '.join(_FIELDS)}. A value cannot contain a comma."
            )
        is_quoted = len(value) >= 2 and value[0] == value[-1] == '"'
        fields[name] = value[1:-1] if is_quoted else value
    return fields


def _from_base64(fields: dict[str, str], name: str) -> bytes:
    """Decodes a field. As in Java, the padding is optional."""
    if not _BASE64.fullmatch(fields[name]):
        raise InvalidScramUser(f"The '{name}' value must be base64.")
    return base64.b64decode(fields[name] + "==")
