"""Resolves the two topic configs that elections depend on.

A topic override takes precedence over the cluster-wide dynamic default, which takes precedence over this controller's static config. As in
Apache Kafka with ELR enabled, there is no per-broker `min.insync.replicas`, because all nodes must agree on the value (KIP-966).
"""

from __future__ import annotations

from raftkafka.config.broker import BrokerSettings
from raftkafka.metadata.configs import CLUSTER_DEFAULT, ResourceType
from raftkafka.metadata.image import MetadataImage

MIN_INSYNC_REPLICAS = "min.insync.replicas"
UNCLEAN_LEADER_ELECTION = "unclean.leader.election.enable"


class TopicPolicy:
    """Looks up the election configs in one image. Results are cached, because a decision needs them for every partition of a topic."""

    __slots__ = ("_image", "_min_isr", "_settings", "_unclean")

    def __init__(self, image: MetadataImage, settings: BrokerSettings) -> None:
        self._image = image
        self._settings = settings
        self._min_isr: dict[str, int] = {}
        self._unclean: dict[str, bool] = {}

    def min_isr(self, topic: str, replication_factor: int) -> int:
        """Returns the effective `min.insync.replicas`, which is capped at the replication factor."""
        configured = self._min_isr.get(topic)
        if configured is None:
            text = self._dynamic(topic, MIN_INSYNC_REPLICAS)
            configured = self._min_isr[topic] = self._settings.min_insync_replicas if text is None else int(text)
        return min(configured, replication_factor)

    def unclean_election(self, topic: str) -> bool:
        """Returns whether a replica that may lack committed records can become the leader when no other can."""
        allowed = self._unclean.get(topic)
        if allowed is None:
            text = self._dynamic(topic, UNCLEAN_LEADER_ELECTION)
            allowed = self._settings.unclean_leader_election_enable if text is None else text.strip().lower() == "true"
            self._unclean[topic] = allowed
        return allowed

    def _dynamic(self, topic: str, name: str) -> str | None:
        configs = self._image.configs
        override = configs.get(ResourceType.TOPIC, topic).get(name)
        return configs.get(ResourceType.BROKER, CLUSTER_DEFAULT).get(name) if override is None else override
