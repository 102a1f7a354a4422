"""The Trio tasks that run one node with its listeners, links and disk.

    nursery ─┬─ driver                   the poller: reads and writes frames, calls the node at its deadlines, reports fsyncs
             ├─ signals                  SIGTERM, SIGINT: graceful shutdown; SIGUSR1: reload injected faults
             ├─ HTTP server              if `http.listener` is set
             ├─ control socket           if a test has started the node
             ├─ acceptor  per listener
             ├─ connection per client    performs the TLS handshake, and then leaves the socket to the poller
             └─ link       per node      connects and authenticates, and then leaves the socket to the poller

An exception in any task or callback cancels all tasks. The process stops rather than continue in an unknown state.
"""

from __future__ import annotations

import gc
import itertools
import signal
from collections.abc import Awaitable, Callable, Sequence
from typing import TYPE_CHECKING

import trio

from raftkafka.base.disk import Disk
from raftkafka.base.observed import ObservedEvent
from raftkafka.broker.network.peer_identity import NotAPeer
from raftkafka.broker.node_port import NodePort
from raftkafka.server.clock import NodeClock
from raftkafka.server.disk import DiskFaults
from raftkafka.server.driver import NodeDriver
from raftkafka.server.faults import Faults
from raftkafka.server.links import Links
from raftkafka.server.listeners import AdmissionControl, Identify, Listeners
from raftkafka.server.log import ServerLog
from raftkafka.server.poller import Poller
from raftkafka.server.settings import ListenerAddress, ServerSettings
from raftkafka.server.stream import BufferPool

if TYPE_CHECKING:  # imported at runtime only if configured
    from raftkafka.server.http_server import HttpServer
    from raftkafka.server.link_authentication import ExchangeOf
    from raftkafka.server.tls import ListenerTls

LAST_FLUSH_SECONDS = 1.0

GC_THRESHOLDS = (20_000, 50, 100)
"""Reference counting frees almost all objects, and the garbage collector only finds cycles, so it can run rarely. More frequent collections
would not be shorter: each connection creates new objects for every request it waits for, and they are young at any threshold.
"""

RETAINED_BLOCK_BYTES = 16 * 1024 * 1024
"""glibc returns freed memory to the kernel unless the process has freed a larger block before (mallopt(3), M_MMAP_THRESHOLD). Every large
batch would then need newly mapped pages, which cost more than copying it.
"""

IDLE_POLL_SECONDS = 0.5
"""How often to check whether a newly started node has finished its startup tasks."""


class ShutdownTimedOut(Exception):
    """A graceful shutdown made no progress, or a second signal interrupted it."""


async def run_server(
    *,
    node: NodePort,
    disk: Disk,
    settings: ServerSettings,
    log: ServerLog,
    poller: Poller,
    clock: NodeClock,
    observe: Callable[[ObservedEvent], None] | None = None,
    faults_path: str | None = None,
    fail_directories: Callable[[Sequence[str]], None] = lambda directories: None,
    impair_disk: Callable[[DiskFaults], None] = lambda faults: None,
    signals: bool = True,
    admission_control: AdmissionControl | None = None,
    identify: Identify = lambda connection, frame: NotAPeer.CLIENT,
    tls: ListenerTls | None = None,
    exchange_of: ExchangeOf | None = None,
    refresh_jwks: Callable[[], Awaitable[None]] | None = None,
    make_http_server: Callable[[NodeDriver], HttpServer] | None = None,
    listening: Callable[[tuple[ListenerAddress, ...]], None] = lambda addresses: None,
    serve_commands: Callable[[Callable[[], None]], Awaitable[None]] | None = None,
) -> None:
    """Runs the node until its graceful shutdown is complete.

    `poller` must use the time of `clock`. `listening` is called with the addresses once connections are accepted. `serve_commands` is the
    task of the control socket, and receives a function that reloads the injected faults.

    Raises an exception group with `ListenError`, `NodeHalted`, `ShutdownTimedOut`, an error from `node.start`, or the exception of a bug.
    """
    async with trio.open_nursery() as nursery:
        driver = NodeDriver(
            node=node, disk=disk, clock=clock, poller=poller, observe=observe or log.observed, persist_threads=settings.persist_threads
        )
        pool = BufferPool(limit_bytes=settings.in_flight_bytes)
        faults = Faults(path=faults_path, log=log, fail_directories=fail_directories, impair_disk=impair_disk)
        listeners = Listeners(
            driver=driver,
            settings=settings,
            pool=pool,
            nursery=nursery,
            log=log,
            faults=faults,
            admission_control=admission_control,
            identify=identify,
            tls=tls,
        )
        links = Links(
            driver=driver,
            settings=settings,
            pool=pool,
            nursery=nursery,
            log=log,
            faults=faults,
            tls=tls,
            exchange_of=exchange_of,
            listeners=listeners,
        )
        driver.links = links

        def reload_faults() -> None:
            faults.load()
            faults.apply(itertools.chain(listeners.streams(), links.streams()))
            driver.clock.injected_offset_ms = faults.injected.clock_offset_ms

        try:
            addresses = listeners.bind()
            reload_faults()
            driver.start()
            nursery.start_soon(_tune_garbage_collector, driver)
            nursery.start_soon(driver.run)
            if signals:
                await nursery.start(_handle_signals, driver, reload_faults, log)
                reload_faults()  # a signal that arrived before the handler was installed was ignored
            listeners.start_accepting()
            if make_http_server is not None:
                nursery.start_soon(make_http_server(driver).run)
            if refresh_jwks is not None:
                nursery.start_soon(refresh_jwks)
            if serve_commands is not None:
                nursery.start_soon(serve_commands, reload_faults)
            listening(addresses)
            await driver.stopping.wait()
            await wait_for_shutdown(driver, settings)
            with trio.move_on_after(LAST_FLUSH_SECONDS):
                await listeners.flush()
        finally:
            listeners.close()
        nursery.cancel_scope.cancel()


async def _handle_signals(
    driver: NodeDriver, reload_faults: Callable[[], None], log: ServerLog, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED
) -> None:
    stopping = False
    with trio.open_signal_receiver(signal.SIGTERM, signal.SIGINT, signal.SIGUSR1) as signals:
        task_status.started()
        async for number in signals:
            if number == signal.SIGUSR1:
                reload_faults()
            elif stopping:
                raise ShutdownTimedOut("a second signal interrupted the graceful shutdown")
            else:
                stopping = True
                log.info("stopping", signal=signal.Signals(number).name)
                driver.begin_shutdown()


async def wait_for_shutdown(driver: NodeDriver, settings: ServerSettings) -> None:
    """Waits for as long as the shutdown makes progress, because an interrupted shutdown requires log recovery at the next start."""
    persisted_count = -1
    while not driver.stopped.is_set():
        if driver.persisted_count == persisted_count:
            raise ShutdownTimedOut(f"the graceful shutdown made no progress for {settings.shutdown_timeout_ms} ms")
        persisted_count = driver.persisted_count
        with trio.move_on_after(settings.shutdown_timeout_ms / 1000):
            await driver.stopped.wait()


async def _tune_garbage_collector(driver: NodeDriver) -> None:
    """Excludes the long-lived objects of startup from garbage collection, including those that startup tasks create later, such as logs.

    No collection runs before the freeze, because it would cost more than it could free.
    """
    bytes(RETAINED_BLOCK_BYTES)  # its pages are never touched
    gc.freeze()
    gc.set_threshold(*GC_THRESHOLDS)
    while driver.node.next_deadline_ms() <= driver.now_ms():
        await trio.sleep(IDLE_POLL_SECONDS)
        gc.freeze()
