"""Faults on purpose and without root: `make partition` writes a file and sends SIGUSR1, the broker obeys.

The file holds `{"cut_to": [node ids], "cut_from": [node ids]}`: frames to those nodes are dropped, frames from those nodes are dropped.
It may also hold `"delay_to_ms": {"node id": milliseconds}`: frames to those nodes leave so much later, in order; nothing of them is lost.
As when packets are lost, connections stay open and go silent, and new ones time out; a connection that was cut is closed when the cut
ends, since bytes of it are missing. Clients are never cut.

And it may hold `"failing_directories": ["/path"]`: nothing in these log directories can be read or written any more.

An inbound connection belongs to a node once its first request has identified that node (`broker.network.peer_identity`).
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence

import attrs
import trio

from raftkafka.base.formats import NewerFormat, read_own_json
from raftkafka.server.log import ServerLog
from raftkafka.server.stream import FrameStream


@attrs.frozen(kw_only=True)
class InjectedFaults:
    """The nodes that this one does not reach (`cut_to`), those that do not reach this one (`cut_from`), and those it reaches late; the
    directories that fail."""

    cut_to: frozenset[int] = frozenset()
    cut_from: frozenset[int] = frozenset()
    delay_to_ms: Mapping[int, int] = attrs.field(factory=dict)
    failing_directories: tuple[str, ...] = ()

    def is_partitioned_from(self, node_id: int) -> bool:
        return node_id in self.cut_to or node_id in self.cut_from


class Faults:
    """The cuts in force, as the file said when it was last read."""

    def __init__(self, *, path: str | None, log: ServerLog, fail_directories: Callable[[Sequence[str]], None]) -> None:
        self.injected = InjectedFaults()
        self._fail_directories = fail_directories
        self._changed = trio.Event()
        self._path = path
        self._log = log

    def load(self) -> None:
        """Reads the file. One that is missing cuts nothing; one that is damaged changes nothing."""
        if self._path is None:
            return
        try:
            injected = _read(self._path)
        except (OSError, ValueError, TypeError, AttributeError, OverflowError, NewerFormat) as error:
            self._log.error("faults-not-read", path=self._path, reason=str(error))
            return
        if injected != self.injected:
            self.injected = injected
            self._changed.set()
            self._changed = trio.Event()
            late = {str(node_id): delay_ms for node_id, delay_ms in sorted(injected.delay_to_ms.items())}
            self._log.warning("network-cut", cut_to=sorted(injected.cut_to), cut_from=sorted(injected.cut_from), delay_to_ms=late)
            if injected.failing_directories:
                self._log.warning("directories-fail-on-purpose", paths=list(injected.failing_directories))
            self._fail_directories(injected.failing_directories)

    async def reachable(self, node_id: int) -> None:
        """Waits until no cut touches this node."""
        while self.injected.is_partitioned_from(node_id):
            await self._changed.wait()

    def apply(self, streams: Iterable[tuple[FrameStream, int]]) -> None:
        """Cuts and restores these streams; with each comes the node at its other end."""
        for stream, node_id in list(streams):
            was_cut = stream.drop_outbound or stream.drop_inbound
            stream.drop_outbound = node_id in self.injected.cut_to
            stream.drop_inbound = node_id in self.injected.cut_from
            self.delay(stream, node_id)
            if was_cut and not (stream.drop_outbound or stream.drop_inbound):
                stream.close("the network cut ended")

    def delay(self, stream: FrameStream, node_id: int) -> None:
        """What is sent on this stream, which leads to that node, leaves as late as the file says."""
        stream.delay_s = self.injected.delay_to_ms.get(node_id, 0) / 1000


def _read(path: str) -> InjectedFaults:
    try:
        wanted = read_own_json(path)
    except FileNotFoundError:
        return InjectedFaults()
    return InjectedFaults(
        cut_to=frozenset(map(int, wanted.get("cut_to", ()))),
        cut_from=frozenset(map(int, wanted.get("cut_from", ()))),
        delay_to_ms={int(node_id): max(0, int(delay_ms)) for node_id, delay_ms in wanted.get("delay_to_ms", {}).items()},
        failing_directories=tuple(map(str, wanted.get("failing_directories", ()))),
    )
