"""Injects network and disk faults without root privileges. `make partition` writes a JSON file and sends SIGUSR1, and the broker reads it.

The file may contain these keys:
- `"cut_to": [node ids]` drops frames to those nodes, and `"cut_from": [node ids]` drops frames from them. As with real packet loss, open
  connections go silent and new ones time out. A connection is closed when the network partition ends, because it has lost bytes.
- `"delay_to_ms": {"node id": milliseconds}` delays frames to those nodes. They keep their order, and none is lost.
- `"failing_directories": ["/path"]` makes every read and write in these log directories fail.

Network faults never affect clients. An inbound connection belongs to a node once a request has identified that node
(`broker.network.peer_identity`).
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
    """The content of the faults file."""

    cut_to: frozenset[int] = frozenset()
    cut_from: frozenset[int] = frozenset()
    delay_to_ms: Mapping[int, int] = attrs.field(factory=dict)
    failing_directories: tuple[str, ...] = ()

    def is_partitioned_from(self, node_id: int) -> bool:
        return node_id in self.cut_to or node_id in self.cut_from


class Faults:
    """Holds the faults from the last successful read of the file, and applies them."""

    def __init__(self, *, path: str | None, log: ServerLog, fail_directories: Callable[[Sequence[str]], None]) -> None:
        self.injected = InjectedFaults()
        self._fail_directories = fail_directories
        self._changed = trio.Event()
        self._path = path
        self._log = log

    def load(self) -> None:
        """Reads the file. A missing file means no faults. A corrupt file is logged and changes nothing."""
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
            self._log.warning(
                "network-faults-changed", cut_to=sorted(injected.cut_to), cut_from=sorted(injected.cut_from), delay_to_ms=late
            )
            if injected.failing_directories:
                self._log.warning("directory-failure-injected", paths=list(injected.failing_directories))
            self._fail_directories(injected.failing_directories)

    async def reachable(self, node_id: int) -> None:
        """Waits until no network partition separates this node from the given one, in either direction."""
        while self.injected.is_partitioned_from(node_id):
            await self._changed.wait()

    def apply(self, streams: Iterable[tuple[FrameStream, int]]) -> None:
        """Applies the current network faults to the streams. Each stream comes with the id of the node at its other end."""
        for stream, node_id in list(streams):
            was_cut = stream.drop_outbound or stream.drop_inbound
            stream.drop_outbound = node_id in self.injected.cut_to
            stream.drop_inbound = node_id in self.injected.cut_from
            self.delay(stream, node_id)
            if was_cut and not (stream.drop_outbound or stream.drop_inbound):
                stream.close("the network partition ended")

    def delay(self, stream: FrameStream, node_id: int) -> None:
        """Applies the configured delay to a stream that leads to the given node."""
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
