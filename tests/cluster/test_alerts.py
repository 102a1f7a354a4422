"""Evaluates the generated alerting rules with promtool, on series in which the nodes that report a problem then fail."""

from __future__ import annotations

import json
import shutil
import subprocess
from pathlib import Path

import pytest

from raftkafka.cluster import monitoring

pytestmark = [
    pytest.mark.slow,
    pytest.mark.skipif(shutil.which("promtool") is None, reason="there is no promtool: `apt install prometheus`"),
]

ACTIVE = "kafka_controller_kafkacontroller_activecontrollercount"
CAUSES = {
    "KafkaPartitionsOffline": "kafka_controller_kafkacontroller_offlinepartitionscount",
    "KafkaUnderMinIsr": "kafka_server_replicamanager_underminisrpartitioncount",
    "KafkaUnderReplicated": "kafka_server_replicamanager_underreplicatedpartitions",
    "KafkaLogDirectoryOffline": "kafka_log_logmanager_offlinelogdirectorycount",
    "KafkaReplicaStuck": "kafka_server_replicafetchermanager_failedpartitionscount",
}


def check(folder: Path, series: dict[tuple[str, int], str], firing: dict[str, dict[str, bool]]) -> None:
    """`series` has a sample every 10 s, by metric and node. `firing` says at which times each alert must fire, or must not."""
    inputs = [{"series": f'{name}{{job="kafka",instance="{node}"}}', "values": values} for (name, node), values in series.items()]
    expectations = [
        {
            "expr": f'count(ALERTS{{alertname="{alert}",alertstate="firing"}})',
            "eval_time": time,
            "exp_samples": [{"labels": "{}", "value": 1}] if fires else [],
        }
        for alert, times in firing.items()
        for time, fires in times.items()
    ]
    tests = [{"interval": "10s", "input_series": inputs, "promql_expr_test": expectations}]
    (folder / "alerts.yml").write_text(monitoring.alerts())
    (folder / "test.yml").write_text(json.dumps({"rule_files": ["alerts.yml"], "evaluation_interval": "10s", "tests": tests}))
    done = subprocess.run(["promtool", "test", "rules", "test.yml"], cwd=folder, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr


def test_alerts_keep_firing_while_the_quorum_is_lost_and_resolve_after_the_recovery(tmp_path: Path) -> None:
    """Node 1 is isolated and reports no problem. Node 2, which does, is down from minute 10 to minute 20, and returns healthy."""
    series = {("up", 1): "1x180", ("up", 2): "1x59 0x59 1x60", (ACTIVE, 1): "0x180", (ACTIVE, 2): "1x59 stale _x59 1x60"}
    for metric in CAUSES.values():
        series |= {(metric, 1): "0x180", (metric, 2): "3x59 stale _x59 0x60"}
    check(tmp_path, series, {alert: {"9m": True, "10m": True, "19m": True, "22m": False} for alert in CAUSES})


def test_alert_keeps_firing_until_the_new_leader_has_been_scraped(tmp_path: Path) -> None:
    metric = CAUSES["KafkaUnderReplicated"]
    series = {("up", 1): "1x90", (ACTIVE, 1): "1x90", (metric, 1): "0x60 3x29", ("up", 2): "1x59 0x30", (metric, 2): "3x59 stale"}
    check(tmp_path, series, {"KafkaUnderReplicated": {"10m": True, "10m10s": True}})


def test_missing_controller_is_reported_when_all_nodes_are_down(tmp_path: Path) -> None:
    series = {("up", 1): "1x59 0x60", (ACTIVE, 1): "1x59 stale"}
    check(tmp_path, series, {"KafkaNoController": {"9m": False, "19m": True}, "KafkaUnderReplicated": {"19m": False}})
