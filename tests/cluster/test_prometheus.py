"""Runs Debian's Prometheus with the files that `raftkafka generate` writes."""

from __future__ import annotations

import json
import shutil
import subprocess
import urllib.parse
import urllib.request
from pathlib import Path

import pytest

from raftkafka.cluster import commands, monitoring
from raftkafka.cluster.layout import existing_layout
from raftkafka.cluster.process_control.console_process import start_console
from raftkafka.cluster.waiting import wait_until
from tests.cluster.test_dashboards import work
from tests.ports import free_first_port

pytestmark = [
    pytest.mark.cluster,
    pytest.mark.long,
    pytest.mark.skipif(shutil.which("prometheus") is None, reason="there is no Prometheus: `apt install prometheus`"),
]


def written(folder: Path, addresses: list[str], console: str) -> Path:
    """Writes the Prometheus configuration and its alert rules, and returns the path of the configuration."""
    config = folder / "prometheus.yml"
    config.write_text(monitoring.prometheus_config(addresses, console=console))
    (folder / "alerts.yml").write_text(monitoring.alerts())
    return config


def test_promtool_accepts_the_generated_files(tmp_path: Path) -> None:
    config = written(tmp_path, ["127.0.0.1:9404"], "127.0.0.1:9080")
    done = subprocess.run(["promtool", "check", "config", str(config)], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr


def test_every_node_is_scraped_and_no_alert_fires(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("RAFTKAFKA_HOME", str(tmp_path))
    try:
        commands.up(name="test", node_count=3, first_port=free_first_port(3))
        port = free_first_port(1)
        console = start_console(existing_layout("test"))
        assert console is not None
        config = written(
            tmp_path, [f"127.0.0.1:{node.http_port}" for node in existing_layout("test").nodes], console.removeprefix("http://")
        )
        options = [f"--config.file={config}", f"--storage.tsdb.path={tmp_path}/series", f"--web.listen-address=127.0.0.1:{port}"]
        with subprocess.Popen(["prometheus", *options], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as process:
            try:
                wait_until(lambda: ask(port, 'up{job="kafka"}') == ["1"] * 3, what="Prometheus has scraped every node")
                assert ask(port, "sum(kafka_controller_kafkacontroller_activecontrollercount)") == ["1"]
                for alert in monitoring.ALERTS:
                    assert ask(port, alert.expression) == [], alert.name
                servers = ",".join(f"127.0.0.1:{node.port}" for node in existing_layout("test").nodes)

                def empty_panels() -> list[str]:
                    work(servers)
                    return [title for title, query, *_ in monitoring.PANELS if not ask(port, query)]

                wait_until(lambda: empty_panels() in ([], ["Error responses"]), what="every panel has something to show")
            finally:
                process.terminate()
    finally:
        commands.clean(name="test")


def ask(port: int, query: str) -> list[str]:
    """Returns the current values of a Prometheus query."""
    try:
        with urllib.request.urlopen(
            f"http://127.0.0.1:{port}/api/v1/query?{urllib.parse.urlencode({'query': query})}", timeout=5
        ) as answer:
            return [each["value"][1] for each in json.load(answer)["data"]["result"]]
    except OSError:
        return []
