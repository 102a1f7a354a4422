"""Tests the Prometheus and Grafana files that `raftkafka generate` writes. They may use only metrics that a node exposes."""

from __future__ import annotations

import json
import re
from pathlib import Path
from typing import Any

from grafana_foundation_sdk.cog.encoder import JSONEncoder
from grafana_foundation_sdk.cog.plugins import register_default_plugins
from grafana_foundation_sdk.models.dashboard import Dashboard

from raftkafka.broker.metrics.page import metrics_page
from raftkafka.cluster import monitoring
from raftkafka.console.routes import exporter
from raftkafka.server.metrics_page import process_metrics
from tests.broker.one_node import OneNode


def test_every_queried_metric_exists() -> None:
    components = OneNode().node.components
    components.services.request_timer = lambda: 0  # a real node has a request timer, a simulated one does not
    page = "".join([*metrics_page(components), *process_metrics()])
    there = set(re.findall(r"(?m)^# TYPE (\S+)", page))
    named = set(re.findall(r"\b(?:kafka|process)_\w+", monitoring.alerts() + monitoring.grafana_dashboard()))
    assert len(named) > 10
    exporter_source = Path(exporter.__file__).read_text(encoding="utf-8")
    assert named <= there | {f"kafka_{name}" for name in re.findall(r'page.add\("(\w+)"', exporter_source)}


def test_every_panel_has_a_legend_and_consumer_lag_is_shown() -> None:
    targets = [target for panel in json.loads(monitoring.grafana_dashboard())["panels"] for target in panel["targets"]]
    assert all(target["legendFormat"] for target in targets)
    assert any("kafka_consumergroup_lag" in target["expr"] for target in targets)


def test_prometheus_config_scrapes_the_console_with_the_same_password() -> None:
    config = monitoring.prometheus_config(["127.0.0.1:9404"], console="127.0.0.1:9080", user="admin", password="secret")
    nodes, console = json.loads(config)["scrape_configs"]
    assert console == {"job_name": "kafka-console", "basic_auth": nodes["basic_auth"], "static_configs": [{"targets": ["127.0.0.1:9080"]}]}


def test_prometheus_config_targets_the_nodes() -> None:
    (job,) = json.loads(monitoring.prometheus_config(["127.0.0.1:9404"]))["scrape_configs"]
    assert job == {"job_name": "kafka", "static_configs": [{"targets": ["127.0.0.1:9404"]}]}


def test_grafana_understands_all_of_the_dashboard() -> None:
    """The dashboard round-trips through Grafana's own dashboard model."""
    register_default_plugins()
    written = json.loads(monitoring.grafana_dashboard())
    understood = json.loads(JSONEncoder().encode(Dashboard.from_json(written)))
    assert _only_in_first(written, understood) == []


def _only_in_first(first: Any, second: Any, place: str = "") -> list[str]:
    if isinstance(first, dict) and isinstance(second, dict):
        return [found for key in first for found in _only_in_first(first[key], second.get(key), f"{place}/{key}")]
    if isinstance(first, list) and isinstance(second, list) and len(first) == len(second):
        return [found for index, each in enumerate(first) for found in _only_in_first(each, second[index], f"{place}/{index}")]
    return [] if first == second else [f"{place}: {first!r}, and not {second!r}"]
