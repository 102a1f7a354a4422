"""The metadata that a node has applied. `MetadataPublisher` writes it, and the other components read it."""

from __future__ import annotations

import attrs

from raftkafka.metadata.image import MetadataImage


@attrs.define(eq=False, kw_only=True)
class MetadataState:
    """The current metadata image, and how far the broker has acted on it."""

    image: MetadataImage
    """It is replaced whenever metadata is applied."""
    applied_offset: int = -1
    """The last metadata offset that the broker, including all its replicas, has applied. `image` may be ahead of it."""
    has_assumed_roles: bool = False
    """Whether the logs are open and every replica has assumed the role that the metadata gives it. Until then the broker asks to stay
    fenced.
    """
