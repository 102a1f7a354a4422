"""Runs a test cluster for another process, which may be written in any language.

Invariants
- Standard output gets exactly one line: a JSON object, printed when the brokers and the API are ready.
- The cluster is deleted when the parent exits, on SIGTERM, SIGINT or SIGHUP, and by the supervisor if this process is killed.
- The API listens on 127.0.0.1 only. Its token appears in the printed line, and never on a command line or in a file.
"""

from __future__ import annotations

import json
import os
import secrets
import signal
from collections.abc import Callable

import psutil
import trio

from raftkafka.cluster.layout import HOST, ClusterError
from raftkafka.cluster.network.ports import listen
from raftkafka.cluster.process_control.process_table import is_alive
from raftkafka.testing.cluster import Cluster
from raftkafka.testing.http_api.session import Session

_POLL_S = 0.1
_STOP_SIGNALS = (signal.SIGTERM, signal.SIGINT, signal.SIGHUP)


def run_disposable(cluster: Cluster, *, with_api: bool, parent_pid: int, output: Callable[[str], None]) -> None:
    """Opens the cluster, passes the JSON line to `output`, and returns when the cluster has been deleted."""
    try:
        parent = psutil.Process(parent_pid)
    except psutil.NoSuchProcess:
        raise ClusterError(f"there is no process {parent_pid}, so the cluster would be deleted at once.") from None
    session = Session(cluster)
    for number in _STOP_SIGNALS:
        signal.signal(number, lambda *_: session.closing.set())
    with cluster:
        trio.run(_serve, session, with_api, parent, output)


async def _serve(session: Session, with_api: bool, parent: psutil.Process, output: Callable[[str], None]) -> None:
    async def until_the_end() -> None:
        while not session.closing.is_set() and is_alive(parent):  # noqa: ASYNC110 (another process has no event to wait for)
            await trio.sleep(_POLL_S)

    description = {**session.describe(), "pid": os.getpid()}
    if not with_api:
        output(json.dumps(description))
        await until_the_end()
        return
    from hypercorn.config import Config
    from hypercorn.trio import serve

    from raftkafka.testing.http_api.app import application

    token = secrets.token_hex(24)
    listener = listen(HOST, 0)  # Requests wait in its backlog until the server runs.
    url = f"http://{HOST}:{listener.getsockname()[1]}"
    config = Config()
    config.bind = [f"fd://{listener.detach()}"]
    config.loglevel = "WARNING"
    config.graceful_timeout = 0.5
    config.keep_alive_timeout = 24 * 3600  # Clients do not retry a POST on a connection that the server has just closed.
    output(json.dumps({**description, "api_url": url, "api_token": token}))
    app = application(session, token=token)
    await serve(app, config, shutdown_trigger=until_the_end, mode="asgi")  # type: ignore[arg-type]  # hypercorn has its own ASGI types
