"""Acts on the changes to the damage of this broker's logs: it examines a log, and tells the replica manager and the controller."""

from __future__ import annotations

from collections.abc import Iterator

from raftkafka.broker.components import Components
from raftkafka.storage.partition_log import PartitionLog


class DamageWatch:
    """Does no work while no log is damaged."""

    def __init__(self, components: Components) -> None:
        self._components = components
        self._examined: set[PartitionLog] = set()

    def process_pending(self, now_ms: int) -> bool:
        """Handles the logs whose damage has changed. Returns whether there were any."""
        components = self._components
        logs = components.logs
        if not logs.damage_changes:
            return False
        keys, logs.damage_changes = logs.damage_changes, {}
        for key in keys:
            log = logs.get(key)
            if log is None:
                continue
            if log.damage.needs_examination and log not in self._examined:
                self._examined.add(log)
                components.scheduler.add(self._examining(log))
            components.replicas.damage_changed(key, now_ms)
            if components.lifecycle is not None:
                components.lifecycle.heartbeat_now(now_ms)
        return True

    def _examining(self, log: PartitionLog) -> Iterator[int]:
        logs = self._components.logs
        steps = logs.examining(log)
        try:
            while logs.get(log.key) is log and (step_us := next(steps, None)) is not None:
                yield step_us
        except Exception as error:
            self._components.services.failures.contain(error, part="examination", log=log.directory)
            log.failed(error)
        self._examined.discard(log)
