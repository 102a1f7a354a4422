"""Runs one broker process from a validated config, and returns its exit code.

The exit code is 0 after a graceful shutdown, and 1 if the node could not start or had to stop. An expected error, such as a port in use or
a corrupt log, prints one sentence on stderr. A bug prints a traceback.
"""

from __future__ import annotations

import contextlib
import fcntl
import os
import random
import secrets
import signal
import socket
import sys
import time
import traceback
from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

import attrs
import trio

from raftkafka.base.errors import CorruptRecord, DecodeError, DiskError
from raftkafka.base.formats import NewerFormat
from raftkafka.base.ids import NodeId
from raftkafka.base.observed import ObservedEvent
from raftkafka.broker.bootstrap.formatting import FormatError, UnreadableDirectory, directories_of
from raftkafka.broker.bootstrap.startup_checks import required_identity
from raftkafka.broker.config.broker_config import BrokerConfig
from raftkafka.broker.effects import LinkId
from raftkafka.broker.network.connection import Connection
from raftkafka.broker.network.peer_identity import NotAPeer, exempt_helpers, identify_peer
from raftkafka.broker.node import BrokerNode
from raftkafka.broker.node_port import NodePort
from raftkafka.broker.quorum.control_links import leads_to_controller_listener
from raftkafka.metadata.configs import ResourceType
from raftkafka.operating_system import open_file_count, raise_open_file_limit
from raftkafka.raft.store import ensure_directory_stamp
from raftkafka.security.exchange import ClientExchange
from raftkafka.security.listener_keys import keys_of_listener, tls_keys_of_listener
from raftkafka.security.sasl import sasl_settings
from raftkafka.security.tls import TlsError, TlsSettings, tls_settings
from raftkafka.server.clock import NodeClock
from raftkafka.server.descriptors import DescriptorBudget, TooFewDescriptors, divide
from raftkafka.server.disk import PosixDisk
from raftkafka.server.driver import NodeDriver, NodeHalted
from raftkafka.server.listeners import ListenError
from raftkafka.server.log import ServerLog
from raftkafka.server.log_rotation import LogRotation
from raftkafka.server.poller import Poller
from raftkafka.server.recent_events import RecentEvents
from raftkafka.server.server import ShutdownTimedOut, run_server
from raftkafka.server.settings import ListenerAddress, ServerSettings
from raftkafka.storage.directories.meta_properties import META_PROPERTIES_FILE, METADATA_DIRECTORY
from raftkafka.storage.directories.placement import ALL_CORDONED

if TYPE_CHECKING:  # imported at runtime only if configured
    from raftkafka.server.control_socket import ControlSocket
    from raftkafka.server.http_server import HttpServer
    from raftkafka.server.link_authentication import ExchangeOf
    from raftkafka.server.tls import ListenerTls

LOCK_FILE = ".lock"
FAULTS_FILE = "faults.json"
FILES_CHECK_MS = 1_000
LOG_FORMAT_VARIABLE = "RAFTKAFKA_LOG_FORMAT"
"""Set this environment variable to `json` for machine-readable log lines."""


class DirectoryInUse(Exception):
    """Another process holds the lock of a log directory."""


EXPECTED = (
    FormatError,
    DirectoryInUse,
    ListenError,
    NodeHalted,
    ShutdownTimedOut,
    DiskError,
    CorruptRecord,
    DecodeError,
    NewerFormat,
    TlsError,
    TooFewDescriptors,
)
"""The exceptions that may stop the process without being a bug."""


def run_broker(
    config: BrokerConfig, *, control_socket: int | None = None, listen_fds: Sequence[int] = (), log_file: str | None = None
) -> int:
    """Runs the node until it stops, and returns the exit code.

    `control_socket` (`server.control_socket`) and `listen_fds`, which listen on addresses of the config, are inherited descriptors.
    `log_file` is the file that receives the node's stdout and stderr, if the node must rotate it.
    """
    signal.signal(signal.SIGUSR1, signal.SIG_IGN)  # ignore it until the server handles it, because its default action kills the process
    log = ServerLog(node_id=config.node_id, log_format="json" if os.environ.get(LOG_FORMAT_VARIABLE) == "json" else "console")
    for notice in config.notices:
        log.info("configuration", notice=notice)
    try:
        _run(config, log, control_socket, _inherited(listen_fds, config.socket_listen_backlog_size), log_file)
    except EXPECTED as error:
        return _give_up(log, [error])
    except BaseExceptionGroup as group:
        bugs = group.split(EXPECTED)[1]
        if bugs is not None:
            traceback.print_exception(bugs)
        return _give_up(log, _leaves(group))
    log.info("stopped")
    return 0


def server_settings(config: BrokerConfig, budget: DescriptorBudget) -> ServerSettings:
    """Returns the server's part of the config. Unless they are set explicitly, socket buffer sizes are left to the kernel's auto-tuning."""
    return ServerSettings(
        serves_one_request_at_a_time=config.like_kafka,
        listeners=tuple(ListenerAddress(name=each.name, host=each.host, port=each.port) for each in config.listeners),
        config=config,
        max_unauthenticated_frame_bytes={
            each.name: config.sasl_server_max_receive_size for each in config.listeners if each.security_protocol.startswith("SASL")
        },
        in_flight_bytes=config.queued_max_request_bytes if config.queued_max_request_bytes > 0 else None,
        max_connections=budget.connections,
        max_beyond_limits=budget.beyond_limits,
        persist_threads=budget.persist_threads,
        receive_buffer_bytes=config.socket_receive_buffer_bytes if "socket.receive.buffer.bytes" in config.static else -1,
        send_buffer_bytes=config.socket_send_buffer_bytes if "socket.send.buffer.bytes" in config.static else -1,
    )


def with_absolute_directories(config: BrokerConfig) -> BrokerConfig:
    """Returns the config with absolute directory paths, which is how DescribeLogDirs reports them."""
    return attrs.evolve(
        config,
        log_dirs=tuple(map(os.path.abspath, config.log_dirs)),
        metadata_log_dir=os.path.abspath(config.metadata_log_dir),
        cordoned_log_dirs=tuple(path if path == ALL_CORDONED else os.path.abspath(path) for path in config.cordoned_log_dirs),
    )


def _inherited(descriptors: Sequence[int], backlog: int) -> dict[tuple[str, int], socket.socket]:
    sockets = [socket.socket(fileno=descriptor) for descriptor in descriptors]
    for sock in sockets:
        sock.listen(backlog)
        sock.setblocking(False)
    return {sock.getsockname()[:2]: sock for sock in sockets}


def _require_files(directory: str) -> None:
    """Halts a node whose directory was deleted or moved. An idle node writes nothing, and would otherwise keep its ports forever."""
    for name in (META_PROPERTIES_FILE, METADATA_DIRECTORY):
        if not os.path.exists(os.path.join(directory, name)):
            raise NodeHalted(f"{os.path.join(directory, name)} was deleted or moved while the node was running")


def _run(
    config: BrokerConfig,
    log: ServerLog,
    control_descriptor: int | None,
    inherited: Mapping[tuple[str, int], socket.socket],
    log_file: str | None,
) -> None:
    config = with_absolute_directories(config)
    identity, failed = required_identity(config)
    for path, reason in failed.items():
        log.error("log-directory-failed", path=path, reason=reason)
    budget = divide(raise_open_file_limit(), in_use=open_file_count() + len(directories_of(config)) + len(config.listeners))
    with locked([path for path in directories_of(config) if path not in failed]) as refused:
        if config.metadata_log_dir in refused or set(config.log_dirs) <= {*failed, *refused}:
            raise UnreadableDirectory("; ".join(f"{path} cannot be locked: {reason}" for path, reason in refused.items()))
        disk = PosixDisk("", max_open_files=budget.files)
        disk.fail(list(refused))
        if config.is_controller:
            ensure_directory_stamp(disk, f"{config.metadata_log_dir}/{METADATA_DIRECTORY}")
        clock = NodeClock()
        node = BrokerNode(
            config=config,
            disk=disk,
            rng=random.SystemRandom(),
            meta=identity,
            request_timer=time.thread_time_ns,
            clock_ms=clock.now_ms,
        )
        log.levels = node.components.services.log_levels
        control_socket = _control_socket(control_descriptor, node)

        recent = RecentEvents()

        def observe(event: ObservedEvent) -> None:
            recent.note(event)
            node.components.counts.events.note(event)
            log.observed(event)

        def identify(connection: Connection, frame: memoryview) -> NodeId | NotAPeer:
            authorizer = node.components.services.authorizer
            identity = identify_peer(connection, frame, controller_listener=config.controller_listener_name, authorizer=authorizer)
            return identity if control_socket is None else exempt_helpers(identity, frame)

        async def serve(poller: Poller) -> None:
            def listening(addresses: Sequence[ListenerAddress]) -> None:
                log.info("listening", addresses=",".join(map(str, addresses)))
                poller.every(FILES_CHECK_MS, partial(_require_files, config.metadata_log_dir))
                if log_file is not None:
                    poller.every(FILES_CHECK_MS, LogRotation(Path(log_file), log).check)

            await run_server(
                node=_captured(node if control_socket is None else control_socket.node, node),
                disk=disk,
                settings=attrs.evolve(server_settings(config, budget), inherited=inherited),
                log=log,
                clock=clock,
                poller=poller,
                observe=observe,
                admission_control=node.components.services.connections,
                identify=identify,
                tls=_tls(config, node, log, clock),
                exchange_of=_exchange_of(config),
                refresh_jwks=_jwks_refresher(node, log),
                make_http_server=_http_server(config, node, log, recent, budget, inherited),
                faults_path=os.path.join(config.metadata_log_dir, FAULTS_FILE),
                fail_directories=lambda paths: disk.fail([*refused, *paths]),
                impair_disk=disk.impair,
                listening=listening,
                serve_commands=None if control_socket is None else control_socket.serve_commands,
            )

        with contextlib.closing(Poller(clock.now_ms)) as poller:
            poller.host(partial(serve, poller))


def _control_socket(descriptor: int | None, node: BrokerNode) -> ControlSocket | None:
    if descriptor is None:
        return None
    from raftkafka.server.control_socket import ControlSocket

    return ControlSocket(descriptor, node)


def _captured(port: NodePort, node: BrokerNode) -> NodePort:
    """Wraps the port in a capture of client traffic, if `client.capture.dir` is set."""
    directory = node.config.client_capture_dir
    if not directory:
        return port
    from raftkafka.server.client_capture import CapturingNode, ClientCapture

    return CapturingNode(port, ClientCapture(node, directory))


def _tls(config: BrokerConfig, node: BrokerNode, log: ServerLog, clock: NodeClock) -> ListenerTls | None:
    """Returns the TLS state of the listeners, or None if no listener uses TLS."""
    secured = [name for name, protocol in config.protocols.items() if protocol.endswith("SSL")]
    if not secured:
        return None
    from raftkafka.server.tls import ListenerTls

    services, lifecycle = node.components.services, node.components.lifecycle

    def dynamic_keys() -> Mapping[str, str]:
        return services.image.configs.get(ResourceType.BROKER, str(config.node_id))

    def is_ready(listener: str) -> bool:
        """Whether the metadata has caught up with this broker's registration. The controller listener is needed to get there."""
        if lifecycle is None or listener == config.controller_listener_name:
            return True
        return services.metadata.has_assumed_roles or 0 <= lifecycle.broker_epoch <= services.image.offset

    def settings_of(listener: str, dynamic: Mapping[str, str] | None = None) -> TlsSettings:
        changed = dynamic_keys() if dynamic is None else dynamic
        return tls_settings(tls_keys_of_listener(listener, config.protocols[listener], {**config.security_keys, **changed}))

    own = [each.name for each in config.listeners if each.name in secured]
    tls = ListenerTls(
        own=own,
        others=[name for name in secured if name not in own],
        settings_of=settings_of,
        listener_of=partial(_listener_of, config),
        log=log,
        now_ms=clock.now_ms,
        optional=[config.controller_listener_name] if config.controller_listener_tls_optional else [],
        between_nodes=(config.controller_listener_name, config.inter_broker_listener_name),
        dynamic_keys=dynamic_keys,
        is_ready=is_ready,
    )
    services.check_tls = tls.check
    return tls


def _listener_of(config: BrokerConfig, link_id: LinkId) -> str:
    """Returns the name of the listener that a link connects to."""
    return config.controller_listener_name if leads_to_controller_listener(link_id) else config.inter_broker_listener_name


def _exchange_of(config: BrokerConfig) -> ExchangeOf | None:
    """Returns the factory for this node's SASL exchanges with other nodes, or None if no inter-node listener uses SASL."""
    mechanisms = {
        config.inter_broker_listener_name: config.sasl_mechanism_inter_broker_protocol,
        config.controller_listener_name: config.sasl_mechanism_controller_protocol,
    }
    settings = {
        name: sasl_settings(keys_of_listener(name, config.security_keys), serves=False)
        for name in mechanisms
        if config.protocols.get(name, "").startswith("SASL")
    }
    if not settings:
        return None

    def exchange_of(link_id: LinkId) -> tuple[str, ClientExchange] | None:
        name = _listener_of(config, link_id)
        if name not in settings:
            return None
        return mechanisms[name], settings[name].client(mechanisms[name], nonce=secrets.token_hex(16).encode())

    return exchange_of


def _jwks_refresher(node: BrokerNode, log: ServerLog) -> Callable[[], Awaitable[None]] | None:
    """The task that refreshes the JWKS of every OAUTHBEARER listener; None if there is no such listener."""
    authenticator = node.components.authenticator
    if authenticator is None:
        return None
    listeners = [
        (authenticator.token_keys[name], each) for name, each in authenticator.settings.items() if "OAUTHBEARER" in each.mechanisms
    ]
    if not listeners:
        return None
    from raftkafka.server.jwks import refresh_jwks

    async def refresh_all() -> None:
        async with trio.open_nursery() as nursery:
            for keys, each in listeners:
                refresh = partial(
                    refresh_jwks,
                    url=each.token_keys_url,
                    refresh_ms=each.token_keys_refresh_ms,
                    retry_backoff_ms=each.token_keys_backoff_ms,
                    retry_backoff_max_ms=each.token_keys_backoff_max_ms,
                    log=log,
                )
                nursery.start_soon(refresh, keys)

    return refresh_all


def _http_server(
    config: BrokerConfig,
    node: BrokerNode,
    log: ServerLog,
    recent: RecentEvents,
    budget: DescriptorBudget,
    inherited: Mapping[tuple[str, int], socket.socket],
) -> Callable[[NodeDriver], HttpServer] | None:
    """Returns a factory for the HTTP server, or None if `http.listener` is not set."""
    address = config.http_listener
    if address is None:
        return None
    from raftkafka.server.http_server import HttpServer
    from raftkafka.server.metrics_page import metrics_route
    from raftkafka.server.trace_route import trace_route

    return lambda driver: HttpServer(
        address=address,
        routes={"/metrics": metrics_route(node.components), "/film": trace_route(node, driver, recent)},
        log=log,
        names=[each.host for each in config.advertised_listeners],
        password=config.http_listener_password,
        max_connections=budget.http_connections,
        inherited=inherited.get(address),
    )


@contextlib.contextmanager
def locked(directories: Sequence[str]) -> Iterator[Mapping[str, str]]:
    """Locks every log directory, because two processes in one directory would corrupt it.

    Yields the directories whose lock file cannot be opened for writing, for example on a read-only file system, each with the reason. The
    caller must not use them.
    """
    refused: dict[str, str] = {}
    with contextlib.ExitStack() as stack:
        for directory in directories:
            try:
                descriptor = os.open(os.path.join(directory, LOCK_FILE), os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o644)
            except OSError as error:
                refused[directory] = error.strerror or str(error)
                continue
            stack.callback(os.close, descriptor)
            try:
                fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except OSError:
                raise DirectoryInUse(f"another process uses {directory}. Stop it first, or choose other log.dirs.") from None
        yield refused


def _give_up(log: ServerLog, errors: list[BaseException]) -> int:
    for error in errors:
        # Scripts search the log for the former name of this event, and would otherwise miss that the node has exited.
        log.error("fatal-error", formerly="cannot-go-on", kind=type(error).__name__, reason=str(error))
        sys.stderr.write(f"raftkafka: {error}\n")
    return 1


def _leaves(group: BaseExceptionGroup[BaseException]) -> list[BaseException]:
    found: list[BaseException] = []
    for error in group.exceptions:
        found.extend(_leaves(error) if isinstance(error, BaseExceptionGroup) else [error])
    return found
