"""The SCRAM credentials in the metadata image, by mechanism and user name (KIP-554)."""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

import attrs

from raftkafka.metadata.records import ScramRecord


class ScramUser(NamedTuple):
    mechanism: int
    name: str


class ScramSecrets(NamedTuple):
    """The values that a server stores instead of the password. See `security.scram`."""

    salt: bytes
    stored_key: bytes
    server_key: bytes
    iterations: int

    def __repr__(self) -> str:
        return f"ScramSecrets(iterations={self.iterations})"


@attrs.frozen(kw_only=True)
class ScramImage:
    users: Mapping[ScramUser, ScramSecrets] = attrs.field(factory=dict)
    decoy_key: bytes = attrs.field(default=b"", repr=False)
    """The secret from which all brokers derive the salts of unknown users (`security.scram_decoys`); empty before the first user."""


_DECOY_KEY_HOLDER = ScramUser(0, "")


def decoy_key_records(key: bytes) -> list[ScramRecord]:
    """Returns the records that set `decoy_key`. They add and remove a user that cannot exist, so they have no effect on older releases."""
    mechanism, name = _DECOY_KEY_HOLDER
    return [ScramRecord(mechanism=mechanism, name=name, secrets=secrets) for secrets in ((key, b"", b"", 0), None)]


class ScramReplay:
    """Replays SCRAM records onto a copy of the base image."""

    __slots__ = ("_base", "_decoy_key", "_users")

    def __init__(self, base: ScramImage) -> None:
        self._base = base
        self._decoy_key = base.decoy_key
        self._users: dict[ScramUser, ScramSecrets] | None = None

    def set(self, record: ScramRecord) -> None:
        if self._users is None:
            self._users = dict(self._base.users)
        user = ScramUser(record.mechanism, record.name)
        if record.secrets is None:
            self._users.pop(user, None)
        elif user == _DECOY_KEY_HOLDER:
            self._decoy_key = record.secrets[0]
        else:
            self._users[user] = ScramSecrets(*record.secrets)

    def finish(self) -> ScramImage:
        """Returns the new image, or the base image if there were no records."""
        return self._base if self._users is None else ScramImage(users=self._users, decoy_key=self._decoy_key)
