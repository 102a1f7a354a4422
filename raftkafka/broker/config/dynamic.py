"""Applies dynamic broker configs and quotas while the broker runs.

This module reconfigures the log cleaner, log directory placement and moves, transaction verification, quotas and connection limits. Topic
and group defaults (log.*, message.max.bytes, min.insync.replicas, ...) and replication throttles are resolved from the metadata image
instead (`metadata.config_resolver`). `Services.config` is always the effective config.

Source: KIP-226.
"""

from __future__ import annotations

from raftkafka.broker.components import Components
from raftkafka.broker.config.broker_config import BrokerConfig
from raftkafka.config.definition import LONG_MAX
from raftkafka.metadata.configs import CLUSTER_DEFAULT, ResourceType
from raftkafka.metadata.image import MetadataDelta, MetadataImage

MOVE_RATE = "replica.alter.log.dirs.io.max.bytes.per.second"


class DynamicSettings:
    """Applies the dynamic configs of the metadata image on top of the static config."""

    def __init__(self, components: Components) -> None:
        self._components = components
        self._started_with: BrokerConfig = components.services.config
        self._verify_transactions()

    def apply(self, image: MetadataImage, delta: MetadataDelta) -> None:
        """Applies the config and quota changes in `delta`."""
        services = self._components.services
        if any(resource_type == ResourceType.BROKER for resource_type, _ in delta.changed_configs):
            own = image.configs.get(ResourceType.BROKER, str(services.node_id))
            overrides = {**image.configs.get(ResourceType.BROKER, CLUSTER_DEFAULT), **own}
            services.config = self._started_with.dynamic(overrides)
            self._components.logs.cleaner.configure(services.config)
            self._components.logs.placement.cordon(services.config.cordoned_log_dirs)
            self._components.logs.moves.limit(int(overrides.get(MOVE_RATE, LONG_MAX)))
            services.connections.configure(services.config, image.quotas)
            self._verify_transactions()
        if delta.quotas_changed:
            services.quotas.configure(image.quotas)
            services.connections.configure(services.config, image.quotas)

    def _verify_transactions(self) -> None:
        verifies = self._components.services.config.transaction_partition_verification_enable
        self._components.replicas.transactional.verifies = self._components.groups.verifies = verifies
