"""No kind of connection can take the descriptors that a node needs for its files."""

from __future__ import annotations

import contextlib
import os
import re
import socket
from collections.abc import Callable
from pathlib import Path

import attrs
import pytest
from confluent_kafka.admin import AdminClient, NewTopic

from raftkafka.cluster.waiting import wait_until
from raftkafka.server.descriptors import TooFewDescriptors, divide
from raftkafka.testing import Cluster


@pytest.mark.parametrize("limit", [64, 100, 256, 1_024, 10_240, 1 << 20])
def test_every_user_gets_a_share_and_the_shares_fit_the_limit(limit: int) -> None:
    budget = divide(limit, in_use=8)
    assert min(attrs.astuple(budget)) >= 2
    assert 8 + sum(attrs.astuple(budget)) + 2 * budget.persist_threads < limit


def test_limit_that_is_too_low_is_rejected_with_advice() -> None:
    with pytest.raises(TooFewDescriptors, match=r"256 open files is too low, because 200 are in use.*ulimit -n"):
        divide(256, in_use=200)


@pytest.mark.slow
@pytest.mark.cluster
@pytest.mark.parametrize(("limit", "inherited", "secure"), [(100, 0, False), (200, 60, True)])
def test_node_writes_its_logs_while_idle_connections_fill_every_listener(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, free_ports: Callable[[int], list[int]], limit: int, inherited: int, secure: bool
) -> None:
    """On the secured node, the connections wait in their TLS handshakes."""
    (tmp_path / "sitecustomize.py").write_text(
        f"import os, resource\nresource.setrlimit(resource.RLIMIT_NOFILE, ({limit}, {limit}))\n[os.dup(2) for _ in range({inherited})]\n"
    )
    monkeypatch.setenv("PYTHONPATH", str(tmp_path), prepend=os.pathsep)
    (http_port,) = free_ports(1)
    with Cluster(nodes=1, secure=secure, settings={"http.listener": f"127.0.0.1:{http_port}"}) as cluster, contextlib.ExitStack() as idle:
        admin = AdminClient(cluster.confluent_config() | {"log_level": 0})
        admin.create_topics([NewTopic("before", 50, 1)])["before"].result(60)
        log = cluster.log_of(1)
        ports = re.findall(r":(\d+)", re.search(r"addresses=(\S+)", log)[1])
        assert len(ports) >= 2 and "http-listening" in log
        for port in (http_port, *map(int, ports)):
            for _ in range(limit):
                idle.enter_context(socket.create_connection(("127.0.0.1", port), timeout=60))
        admin.create_topics([NewTopic("after", 50, 1)])["after"].result(60)
        wait_until(lambda: "the open file limit allows only" in cluster.log_of(1), what="a connection is rejected")
        assert "Too many open files" not in cluster.log_of(1)
