"""A cluster works in a test process that forks, patches its clocks, is monkey-patched, or has an application's environment variables."""

from __future__ import annotations

import multiprocessing
import os
import pickle
import signal
import subprocess
import sys
import textwrap
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from unittest import mock

import pytest
from confluent_kafka.admin import AdminClient, ConfigResource

from raftkafka.cluster.process_control.process_table import command_line_of
from raftkafka.cluster.waiting import wait_until
from raftkafka.testing import Cluster, ClusterError
from raftkafka.testing.plugin import Kafka

pytestmark = pytest.mark.cluster

TIMEOUT_S = 120


def run_program(code: str) -> None:
    """Runs code in a new interpreter, which must succeed without printing a warning."""
    command = [sys.executable, "-W", "error::ResourceWarning", "-c", textwrap.dedent(code)]
    done = subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT_S)
    assert done.returncode == 0 and "ResourceWarning" not in done.stderr, done.stdout + done.stderr


def test_forked_children_can_use_a_cluster_and_neither_end_it_nor_delay_its_end() -> None:
    run_program("""
        import atexit, multiprocessing, os, sys, time
        from raftkafka.testing import Cluster

        fork = multiprocessing.get_context("fork")
        with Cluster(nodes=1) as cluster:
            atexit.register(cluster.close)
            if (child := os.fork()) == 0:
                cluster.create_topic("from-child")
                sys.exit(0)  # leaves the `with` block and runs the atexit handlers
            assert os.waitpid(child, 0)[1] == 0
            assert cluster.leader_of("from-child") == 1
            application = fork.Process(target=time.sleep, args=(600,), daemon=True)
            application.start()
            home = cluster.log_path(1).parents[2]
        assert application.is_alive() and not home.exists()
    """)


def test_a_child_that_outlives_the_cluster_gets_an_error_and_can_start_its_own() -> None:
    run_program("""
        import os, sys
        from raftkafka.testing import Cluster, ClusterError

        closed, tell_closed = os.pipe()
        with Cluster(nodes=1) as cluster:
            if (child := os.fork()) == 0:
                os.read(closed, 1)
                try:
                    cluster.controller()
                except ClusterError as error:
                    assert "the cluster was closed" in str(error)
                    with Cluster(nodes=1) as own:
                        sys.exit(own.controller() - 1)
                sys.exit(1)
        os.write(tell_closed, b".")
        assert os.waitpid(child, 0)[1] == 0
    """)


def test_nothing_outlives_a_killed_test_process_even_if_its_forked_child_does() -> None:
    code = textwrap.dedent("""
        import os, sys
        from raftkafka.testing import Cluster

        with Cluster(nodes=2) as cluster:
            cluster.pause(2)
            if os.fork():
                pids = [cluster.log_path(n).with_name("pid").read_text().strip() for n in (1, 2)]
                print(cluster.log_path(1).parents[2], cluster._supervisor._process.pid, *pids, flush=True)
            sys.stdin.read()
    """)
    with subprocess.Popen([sys.executable, "-c", code], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        assert process.stdout is not None
        home, *pids = process.stdout.readline().split()
        process.send_signal(signal.SIGKILL)
        wait_until(lambda: not any(command_line_of(int(pid)) for pid in pids) and not Path(home).exists(), timeout_s=TIMEOUT_S)


def test_a_cluster_cannot_be_sent_to_a_spawned_process(kafka: Kafka) -> None:
    with pytest.raises(ClusterError, match=r"Pass cluster\.bootstrap_servers"):
        multiprocessing.get_context("spawn").Process(target=print, args=(kafka.cluster,)).start()
    assert isinstance(pickle.dumps(Cluster()), bytes)


def test_a_waiting_call_does_not_block_calls_from_other_threads(kafka: Kafka) -> None:
    kafka.cluster.stop(3)
    waiting = threading.Event()
    with ThreadPoolExecutor() as pool:
        healthy = pool.submit(lambda: (waiting.set(), kafka.cluster.wait_until_healthy(timeout_s=TIMEOUT_S)))
        waiting.wait()
        kafka.cluster.start(3)
        healthy.result()


def test_a_cluster_and_its_timeouts_work_with_patched_clocks() -> None:
    """The cluster is secured because certificates that were dated by the frozen clock would not be valid yet."""
    run_program("""
        from unittest import mock
        import freezegun, time_machine

        with freezegun.freeze_time("2099-01-01"):
            from raftkafka.testing import Cluster, ClusterError

            cluster = Cluster(nodes=1, secure=True).open()
        forbidden = mock.Mock(side_effect=AssertionError("a clock of the test process was used"))
        patches = [
            freezegun.freeze_time("2001-01-01"),
            time_machine.travel(0, tick=False),
            mock.patch.multiple("time", **dict.fromkeys(["time", "time_ns", "monotonic", "perf_counter", "sleep"], forbidden)),
        ]
        for number, patch in enumerate(patches):
            with patch:
                assert cluster.leader_of(cluster.create_topic(f"orders-{number}")) == 1
        cluster.kill(1)
        for patch in patches:
            with patch:
                try:
                    cluster.wait_until_healthy(timeout_s=0.05)
                except ClusterError as error:
                    assert "timed out after 0.05 s" in str(error)
                else:
                    raise AssertionError("a cluster without a broker is not healthy")
        with patches[-1]:
            cluster.close()
    """)


MONKEY_PATCHES = {"gevent": "import gevent.monkey; gevent.monkey.patch_all()", "eventlet": "import eventlet; eventlet.monkey_patch()"}


@pytest.mark.parametrize("library", MONKEY_PATCHES)
def test_a_cluster_works_when_monkey_patched_before_the_import(library: str) -> None:
    run_program(f"""
        {MONKEY_PATCHES[library]}
        from raftkafka.testing import AsyncCluster, Cluster

        with Cluster(nodes=1) as cluster:
            cluster.kill(1)
            waiting = {library}.spawn(cluster.controller)
            {library}.sleep(0)
            cluster.start(1)  # runs only if the waiting call lets other greenlets run
            assert (waiting.get() if hasattr(waiting, "get") else waiting.wait()) == 1
    """)


def test_a_cluster_works_when_monkey_patched_after_its_start() -> None:
    run_program(f"""
        from raftkafka.testing import Cluster

        with Cluster(nodes=1) as cluster:
            {MONKEY_PATCHES["gevent"]}
            assert cluster.leader_of(cluster.create_topic("orders")) == 1
    """)


def test_gevent_in_a_native_thread_is_rejected_at_once() -> None:
    run_program("""
        import gevent.monkey; gevent.monkey.patch_all(thread=False)
        from concurrent.futures import ThreadPoolExecutor
        from raftkafka.testing import Cluster

        assert "only in the main thread" in str(ThreadPoolExecutor().submit(Cluster().open).exception())
    """)


def test_the_variables_of_the_application_do_not_reach_the_brokers(tmp_path: Path) -> None:
    variables = {
        "KAFKA_AUTO_CREATE_TOPICS_ENABLE": "true",
        "KAFKA_ZOOKEEPER_CONNECT": "localhost:2181",
        "KAFKA_LOG_DIRS": str(tmp_path),
        "RAFTKAFKA_LOG_FORMAT": "json",
    }
    with mock.patch.dict(os.environ, variables), Cluster(nodes=1, settings={"auto.create.topics.enable": "false"}) as cluster:
        admin = AdminClient(cluster.confluent_config())
        (described,) = admin.describe_configs([ConfigResource("broker", "1")]).values()
        assert described.result()["auto.create.topics.enable"].value == "false"
        assert not cluster.log_of(1).startswith("{")
        assert os.environ["KAFKA_LOG_DIRS"] == str(tmp_path) and not list(tmp_path.iterdir())
        del admin
