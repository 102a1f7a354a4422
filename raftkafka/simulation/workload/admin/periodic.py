"""The loop of the admin clients that run one operation at a time, with a random pause before each."""

from __future__ import annotations

import abc

import attrs

from raftkafka.simulation.client import SimClient
from raftkafka.simulation.workload.recording import Recording


@attrs.define(eq=False, kw_only=True)
class PeriodicClient(abc.ABC):
    """Runs operations until `running` is false. `finished` becomes true when the last one and the cleanup are complete."""

    _client: SimClient
    _recording: Recording
    _interval_ms: int
    running: bool = True
    finished: bool = False

    async def run(self) -> None:
        while self.running:
            await self._client.random_pause(self._interval_ms)
            if self.running:
                await self._run_operation()
        await self._clean_up()
        self.finished = True

    @abc.abstractmethod
    async def _run_operation(self) -> None:
        """Chooses one operation and runs it."""

    async def _clean_up(self) -> None:  # noqa: B027 (most clients have nothing to undo)
        """Undoes the changes that must not remain at the end of the run."""
