"""The same cluster for Trio and asyncio: every verb is awaited, and works in a thread meanwhile."""

from __future__ import annotations

import asyncio
import functools
import sys
from collections.abc import Awaitable, Callable
from typing import Concatenate, ParamSpec, TypeVar

from raftkafka.testing.cluster import Cluster

P = ParamSpec("P")
T = TypeVar("T")


async def in_thread(work: Callable[[], T]) -> T:
    """Runs a function in a thread, under Trio or asyncio. A cancelled caller waits until the function has returned."""
    if _is_in_trio():
        import trio

        return await trio.to_thread.run_sync(work)
    running = asyncio.ensure_future(asyncio.to_thread(work))
    try:
        return await asyncio.shield(running)
    except asyncio.CancelledError:
        await asyncio.wait([running])
        raise


def _is_in_trio() -> bool:
    """Checks without importing Trio, which cannot be imported after gevent or eventlet has patched `select`."""
    if "trio" not in sys.modules:
        return False
    try:
        sys.modules["trio"].lowlevel.current_task()
    except RuntimeError:
        return False
    return True


def _awaited(verb: Callable[Concatenate[Cluster, P], T]) -> Callable[Concatenate[AsyncCluster, P], Awaitable[T]]:
    async def call(self: AsyncCluster, /, *args: P.args, **kwargs: P.kwargs) -> T:
        return await in_thread(functools.partial(verb, self.plain, *args, **kwargs))

    functools.update_wrapper(call, verb)
    return call


class AsyncCluster:
    """What `async with Cluster()` gives. `plain` is the cluster itself, for code that does not wait."""

    def __init__(self, plain: Cluster) -> None:
        self.plain = plain
        self.bootstrap = plain.bootstrap
        self.bootstrap_servers = plain.bootstrap_servers
        self.node_ids = plain.node_ids
        self.confluent_config = plain.confluent_config
        self.kafka_python_config = plain.kafka_python_config
        self.aiokafka_config = plain.aiokafka_config
        self.properties_file = plain.properties_file
        self.log_path = plain.log_path

    create_topic = _awaited(Cluster.create_topic)
    delete_topic = _awaited(Cluster.delete_topic)
    leader_of = _awaited(Cluster.leader_of)
    isr_of = _awaited(Cluster.isr_of)
    controller = _awaited(Cluster.controller)
    wait_until_well = _awaited(Cluster.wait_until_well)

    kill = _awaited(Cluster.kill)
    stop = _awaited(Cluster.stop)
    start = _awaited(Cluster.start)
    restart = _awaited(Cluster.restart)
    pause = _awaited(Cluster.pause)
    resume = _awaited(Cluster.resume)
    cut = _awaited(Cluster.cut)
    delay = _awaited(Cluster.delay)
    heal = _awaited(Cluster.heal)
    lead = _awaited(Cluster.lead)
    restore = _awaited(Cluster.restore)

    refuse = _awaited(Cluster.refuse)
    answer_late = _awaited(Cluster.answer_late)
    lose_answer = _awaited(Cluster.lose_answer)

    log_of = _awaited(Cluster.log_of)
    write_film = _awaited(Cluster.write_film)
