"""The loop of the admin clients that run one operation at a time, with a random pause before each."""

from __future__ import annotations

import abc

from raftkafka.simulation.client import SimClient
from raftkafka.simulation.workload.recording import Recording


class PeriodicClient(abc.ABC):
    """Runs operations until `running` is false. `finished` becomes true when the last one and the cleanup are complete."""

    def __init__(self, *, client: SimClient, recording: Recording, interval_ms: int) -> None:
        self.running = True
        self.finished = False
        self._client = client
        self._recording = recording
        self._interval_ms = interval_ms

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
