"""Looks up SCRAM credentials in the metadata image, and decoys for names that have none."""

from __future__ import annotations

from collections.abc import Callable

from raftkafka.metadata.image import MetadataImage
from raftkafka.metadata.scram import ScramImage, ScramUser
from raftkafka.security.scram import MECHANISM_CODES, ScramCredential
from raftkafka.security.scram_decoys import Decoys


class ScramUsers:
    """Looks up credentials in the current metadata image, which `image` returns."""

    def __init__(self, image: Callable[[], MetadataImage]) -> None:
        self._image = image
        self._cached_for: ScramImage | None = None
        self._decoys: dict[str, Decoys] = {}

    def credential(self, mechanism: str, user: str) -> ScramCredential | None:
        secrets = self._image().scram.users.get(ScramUser(MECHANISM_CODES[mechanism], user))
        return None if secrets is None else ScramCredential(*secrets)

    def decoys(self, mechanism: str) -> Decoys:
        image = self._image()
        if image.scram is not self._cached_for:
            self._cached_for, self._decoys = image.scram, {}
        if mechanism not in self._decoys:
            code = MECHANISM_CODES[mechanism]
            self._decoys[mechanism] = Decoys(
                # There is no key before the first user exists, or while the active controller runs an older version.
                key=image.scram.decoy_key or image.cluster_id.encode(),
                mechanism=mechanism,
                credentials=((each.salt, each.iterations) for user, each in image.scram.users.items() if user.mechanism == code),
            )
        return self._decoys[mechanism]
