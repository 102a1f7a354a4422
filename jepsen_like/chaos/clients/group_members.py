"""The group members of a steady load. They read every record, and commit the offsets of what they have read."""

from __future__ import annotations

import time
from typing import ClassVar

from jepsen_like.chaos.clients.session import Session
from jepsen_like.chaos.clients.worker import Worker
from jepsen_like.chaos.recording import record_join

_COMMIT_INTERVAL_S = 1.0


class ClassicMember(Worker):
    """A member of a group with the classic protocol."""

    protocol: ClassVar[str] = "classic"

    def run(self) -> None:
        context = self._context
        group = f"{context.topic}-{self.protocol}"
        session = Session(context, group=group, protocol=self.protocol, tuning=context.settings.tuning)
        try:
            record_join(context.recording, session.process, group, context.settings.keys)
            session.subscribe(context.settings.keys)
            committed_s = time.monotonic()
            while not context.stop.wait(context.settings.interval_s):
                session.poll()
                if time.monotonic() - committed_s >= _COMMIT_INTERVAL_S:
                    session.commit()
                    committed_s = time.monotonic()
        finally:
            session.close()


class ConsumerMember(ClassicMember):
    """A member of a group with the consumer protocol (KIP-848)."""

    protocol = "consumer"
