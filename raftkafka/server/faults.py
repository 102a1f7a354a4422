"""Injects network, disk and clock faults without root privileges. The node reads them from a JSON file at startup and on SIGUSR1.

The file may contain these keys:
- `"cut_to": [node ids]` drops frames to those nodes, and `"cut_from": [node ids]` drops frames from them. As with real packet loss, open
  connections go silent and new ones time out. A connection is closed when the network partition ends, because it has lost bytes.
- `"delay_to_ms": {"node id": milliseconds}` delays frames to those nodes. They keep their order, and none is lost.
- `"resets": {"node id": number}` resets the connections with those nodes whenever the number changes.
- `"cut_clients": true`, `"delay_to_clients_ms"` and `"client_resets"` do the same for all clients.
- `"failing_directories": ["/path"]` makes every read and write in these log directories fail.
- `"append_delay_ms"` and `"fsync_delay_ms"` slow the disk down, and `"free_bytes"` limits how much more can be written to it.
- `"clock_offset_ms"` shifts the wall clock.

An inbound connection belongs to a node or to a client once a request has identified its peer (`broker.network.peer_identity`).
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence

import attrs
import trio

from raftkafka.base.formats import NewerFormat, read_own_json
from raftkafka.server.disk import DiskFaults
from raftkafka.server.log import ServerLog
from raftkafka.server.stream import FrameStream

CLIENTS = -2
"""The peer id of every client. A peer that is not identified yet has the id -1, and no fault applies to it."""


@attrs.frozen(kw_only=True)
class InjectedFaults:
    """The content of the faults file."""

    cut_to: frozenset[int] = frozenset()
    cut_from: frozenset[int] = frozenset()
    delay_to_ms: Mapping[int, int] = attrs.field(factory=dict)
    resets: Mapping[int, int] = attrs.field(factory=dict)
    failing_directories: tuple[str, ...] = ()
    disk: DiskFaults = attrs.field(factory=DiskFaults)
    clock_offset_ms: int = 0

    def is_partitioned_from(self, node_id: int) -> bool:
        return node_id in self.cut_to or node_id in self.cut_from


@attrs.define(eq=False, repr=False, kw_only=True)
class Faults:
    """Holds the faults from the last successful read of the file, and applies them."""

    _path: str | None
    _log: ServerLog
    _fail_directories: Callable[[Sequence[str]], None]
    _impair_disk: Callable[[DiskFaults], None] = lambda faults: None

    injected: InjectedFaults = attrs.field(factory=InjectedFaults)
    _applied_resets: Mapping[int, int] = attrs.field(factory=dict)
    _changed: trio.Event = attrs.field(factory=trio.Event)

    def load(self) -> None:
        """Reads the file. A missing file means no faults. A corrupt file is logged and changes nothing."""
        if self._path is None:
            return
        try:
            injected = _read(self._path)
        except (OSError, ValueError, TypeError, AttributeError, OverflowError, NewerFormat) as error:
            self._log.error("faults-not-read", path=self._path, reason=str(error))
            return
        before, self.injected = self.injected, injected
        if (injected.cut_to, injected.cut_from, injected.delay_to_ms) != (before.cut_to, before.cut_from, before.delay_to_ms):
            self._changed.set()
            self._changed = trio.Event()
            self._log.warning(
                "network-faults-changed",
                cut_to=[_name(each) for each in sorted(injected.cut_to)],
                cut_from=[_name(each) for each in sorted(injected.cut_from)],
                delay_to_ms={str(_name(each)): delay_ms for each, delay_ms in sorted(injected.delay_to_ms.items())},
            )
        if injected.failing_directories != before.failing_directories:
            if injected.failing_directories:
                self._log.warning("directory-failure-injected", paths=list(injected.failing_directories))
            self._fail_directories(injected.failing_directories)
        if injected.disk != before.disk:
            self._log.warning("disk-faults-changed", **attrs.asdict(injected.disk))
            self._impair_disk(injected.disk)
        if injected.clock_offset_ms != before.clock_offset_ms:
            self._log.warning("clock-offset-injected", offset_ms=injected.clock_offset_ms)

    async def reachable(self, node_id: int) -> None:
        """Waits until no network partition separates this node from the given one, in either direction."""
        while self.injected.is_partitioned_from(node_id):
            await self._changed.wait()

    def apply(self, streams: Iterable[tuple[FrameStream, int]]) -> None:
        """Applies the current network faults to the streams. Each stream comes with the id of its peer."""
        resets = {peer_id for peer_id, number in self.injected.resets.items() if self._applied_resets.get(peer_id) != number}
        self._applied_resets = self.injected.resets
        for stream, peer_id in list(streams):
            was_cut = stream.drop_outbound or stream.drop_inbound
            self.apply_to(stream, peer_id)
            if peer_id in resets:
                stream.reset("injected fault: the connection is reset")
            elif was_cut and not (stream.drop_outbound or stream.drop_inbound):
                stream.close("the network partition ended")

    def apply_to(self, stream: FrameStream, peer_id: int) -> None:
        """Applies the network partitions and the delay to one stream."""
        stream.drop_outbound = peer_id in self.injected.cut_to
        stream.drop_inbound = peer_id in self.injected.cut_from
        self.delay(stream, peer_id)

    def delay(self, stream: FrameStream, node_id: int) -> None:
        """Applies the configured delay to a stream that leads to the given node."""
        stream.delay_s = self.injected.delay_to_ms.get(node_id, 0) / 1000


def _name(peer_id: int) -> int | str:
    return "clients" if peer_id == CLIENTS else peer_id


def _read(path: str) -> InjectedFaults:
    try:
        wanted = read_own_json(path)
    except FileNotFoundError:
        return InjectedFaults()

    def by_peer(nodes_key: str, clients_key: str) -> dict[int, int]:
        values = {**wanted.get(nodes_key, {}), **({CLIENTS: wanted[clients_key]} if clients_key in wanted else {})}
        return {int(peer_id): max(0, int(value)) for peer_id, value in values.items()}

    clients = {CLIENTS} if wanted.get("cut_clients") else set()
    return InjectedFaults(
        cut_to=frozenset(map(int, wanted.get("cut_to", ()))) | clients,
        cut_from=frozenset(map(int, wanted.get("cut_from", ()))) | clients,
        delay_to_ms=by_peer("delay_to_ms", "delay_to_clients_ms"),
        resets=by_peer("resets", "client_resets"),
        failing_directories=tuple(map(str, wanted.get("failing_directories", ()))),
        disk=DiskFaults(
            append_delay_ms=max(0, int(wanted.get("append_delay_ms", 0))),
            fsync_delay_ms=max(0, int(wanted.get("fsync_delay_ms", 0))),
            free_bytes=max(0, int(wanted["free_bytes"])) if "free_bytes" in wanted else None,
        ),
        clock_offset_ms=int(wanted.get("clock_offset_ms", 0)),
    )
