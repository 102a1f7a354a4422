"""Generates monitoring files: a Prometheus configuration, alerting rules and a Grafana dashboard.

The output is JSON, which Prometheus accepts as YAML.

Invariants
- The nodes (`raftkafka.broker.metrics.page`) or the console (`raftkafka.console.routes.exporter`) export every metric that these files
  use. A test checks this.
- An alert does not resolve because the nodes that reported its cause have failed. Each node reports only its own view, as in Kafka.
"""

from __future__ import annotations

import json
from collections.abc import Sequence
from typing import Any

import attrs

NO_FETCH_TOTAL = "request!='Fetch'"
"""Excludes the Fetch total, because fetches are also counted separately for consumers and followers."""
FAULTS = "UNKNOWN_SERVER_ERROR|KAFKA_STORAGE_ERROR|NOT_ENOUGH_REPLICAS.*|REQUEST_TIMED_OUT"

_ACTIVE_CONTROLLER = "kafka_controller_kafkacontroller_activecontrollercount == 1"
_OFFLINE_PARTITIONS = "max(kafka_controller_kafkacontroller_offlinepartitionscount) > 0"
_NODE_DOWN = 'up{job="kafka"} == 0'
_CLUSTER_UNKNOWN = f'absent({_ACTIVE_CONTROLLER}) or changes(up{{job="kafka"}}[30s]) > 0'
"""There is no active controller, or the node that takes over from a failed one may not have been scraped yet."""
_ISRS_UNKNOWN = f"{_CLUSTER_UNKNOWN} or {_OFFLINE_PARTITIONS}"
"""Only a partition's leader reports its ISR."""


@attrs.frozen(kw_only=True)
class Alert:
    """An alerting rule. It fires when `condition` has held for `duration`."""

    name: str
    condition: str
    duration: str
    summary: str
    unknown_if: str = ""
    """A matching clause and a query. While the query has a result, `condition` cannot be measured, and a firing alert keeps firing."""

    @property
    def expression(self) -> str:
        if not self.unknown_if:
            return self.condition
        firing = f'max without (alertname, alertstate) (ALERTS{{alertname="{self.name}",alertstate="firing"}})'
        return f"({self.condition}) or ({firing} and {self.unknown_if})"


ALERTS = (
    Alert(name="KafkaNodeDown", condition=_NODE_DOWN, duration="30s", summary="Node {{ $labels.instance }} does not respond."),
    Alert(
        name="KafkaNoController",
        condition="(sum(kafka_controller_kafkacontroller_activecontrollercount) or vector(0)) != 1",
        duration="30s",
        summary="The number of active controllers is not 1.",
    ),
    Alert(
        name="KafkaPartitionsOffline",
        condition=_OFFLINE_PARTITIONS,
        unknown_if=f"on () ({_CLUSTER_UNKNOWN})",
        duration="30s",
        summary="Partitions have no leader.",
    ),
    Alert(
        name="KafkaUnderMinIsr",
        condition="sum(kafka_server_replicamanager_underminisrpartitioncount) > 0",
        unknown_if=f"on () ({_ISRS_UNKNOWN})",
        duration="30s",
        summary="Partitions reject acks=all.",
    ),
    Alert(
        name="KafkaUnderReplicated",
        condition="sum(kafka_server_replicamanager_underreplicatedpartitions) > 0",
        unknown_if=f"on () ({_ISRS_UNKNOWN})",
        duration="2m",
        summary="Partitions are under-replicated.",
    ),
    Alert(
        name="KafkaLogDirectoryOffline",
        condition="kafka_log_logmanager_offlinelogdirectorycount > 0",
        unknown_if=f"on (instance) ({_NODE_DOWN})",
        duration="0s",
        summary="A disk of {{ $labels.instance }} has failed.",
    ),
    Alert(
        name="KafkaUncleanElection",
        condition="increase(kafka_controller_controllerstats_uncleanleaderelections_total[10m]) > 0",
        duration="0s",
        summary="An out-of-sync replica was elected leader. Records may be lost.",
    ),
    Alert(
        name="KafkaRequestsFail",
        condition=f"sum(rate(kafka_network_requestmetrics_errors_total{{{NO_FETCH_TOTAL},error=~'{FAULTS}'}}[5m]))"
        f" > 0.01 * sum(rate(kafka_network_requestmetrics_errors_total{{{NO_FETCH_TOTAL}}}[5m]))",
        unknown_if=f"on () ({_CLUSTER_UNKNOWN})",
        duration="1m",
        summary="More than 1% of requests fail with a server-side error.",
    ),
    Alert(
        name="KafkaReplicaStuck",
        condition="sum(kafka_server_replicafetchermanager_failedpartitionscount) > 0",
        unknown_if=f"on () ({_ISRS_UNKNOWN} or {_NODE_DOWN})",
        duration="5m",
        summary="Followers cannot replicate from their leaders.",
    ),
    Alert(
        name="KafkaElectionsWithoutEnd",
        condition="changes(kafka_server_raft_metrics_current_epoch[5m]) > 5",
        unknown_if=f"on () (absent({_ACTIVE_CONTROLLER}))",
        duration="0s",
        summary="The quorum has repeated elections.",
    ),
)

_ON_ACTIVE_CONTROLLER = f"and on (instance) ({_ACTIVE_CONTROLLER})"
"""An isolated controller keeps reporting the counts from before its isolation."""

PANELS: tuple[tuple[str, str, str, str], ...] = (
    ("Brokers", f"max(kafka_controller_kafkacontroller_activebrokercount {_ON_ACTIVE_CONTROLLER})", "active brokers", "short"),
    (
        "Partitions without a leader",
        f"max(kafka_controller_kafkacontroller_offlinepartitionscount {_ON_ACTIVE_CONTROLLER})",
        "offline partitions",
        "short",
    ),
    ("Under-replicated partitions", "kafka_server_replicamanager_underreplicatedpartitions", "{{instance}}", "short"),
    ("Leaders", "kafka_server_replicamanager_leadercount", "{{instance}}", "short"),
    ("Records in", "sum by (topic) (rate(kafka_server_brokertopicmetrics_messagesin_total{topic!=''}[1m]))", "{{topic}}", "short"),
    ("Bytes in", "sum by (topic) (rate(kafka_server_brokertopicmetrics_bytesin_total{topic!=''}[1m]))", "{{topic}}", "Bps"),
    ("Bytes out", "sum by (topic) (rate(kafka_server_brokertopicmetrics_bytesout_total{topic!=''}[1m]))", "{{topic}}", "Bps"),
    ("Consumer lag in records", "sum by (consumergroup, topic) (kafka_consumergroup_lag)", "{{consumergroup}} {{topic}}", "short"),
    ("Consumer lag in time", "max by (group, topic) (kafka_consumergroup_group_lag_seconds)", "{{group}} {{topic}}", "s"),
    ("Maximum follower lag in records", "kafka_server_replicafetchermanager_maxlag", "{{instance}}", "short"),
    ("Replication bytes in", "rate(kafka_server_brokertopicmetrics_replicationbytesin_total[1m])", "{{instance}}", "Bps"),
    ("Requests", f"sum by (request) (rate(kafka_network_requestmetrics_requests_total{{{NO_FETCH_TOTAL}}}[1m]))", "{{request}}", "reqps"),
    (
        "Error responses",
        f"sum by (request, error) (rate(kafka_network_requestmetrics_errors_total{{{NO_FETCH_TOTAL},error!='NONE'}}[1m]))",
        "{{request}} {{error}}",
        "reqps",
    ),
    (
        "Produce latency, p99",
        "kafka_network_requestmetrics_totaltimems{request='Produce',quantile='0.99'}",
        "{{instance}}",
        "ms",
    ),
    (
        "Idle share of each node's thread",
        "kafka_server_kafkarequesthandlerpool_requesthandleravgidle_percent",
        "{{instance}}",
        "percentunit",
    ),
    ("Quorum epoch", "max(kafka_server_raft_metrics_current_epoch)", "epoch", "short"),
    ("Memory", "process_resident_memory_bytes{job='kafka'}", "{{instance}}", "bytes"),
)
"""Each panel's title, query, legend and unit."""


def prometheus_config(addresses: Sequence[str], *, console: str | None = None, user: str = "", password: str | None = None) -> str:
    """Returns a configuration that scrapes these nodes and loads `alerts.yml`. It also scrapes the console at the `host:port` in
    `console`, which exports consumer lag. A secured cluster needs the password.
    """
    login = {} if password is None else {"basic_auth": {"username": user, "password": password}}
    jobs = {"kafka": list(addresses), **({} if console is None else {"kafka-console": [console]})}
    return _text(
        {
            "global": {"scrape_interval": "5s", "evaluation_interval": "5s"},
            "rule_files": ["alerts.yml"],
            "scrape_configs": [{"job_name": job, **login, "static_configs": [{"targets": targets}]} for job, targets in jobs.items()],
        }
    )


def alerts() -> str:
    """Returns the alerting rules."""
    rules = [
        {"alert": alert.name, "expr": alert.expression, "for": alert.duration, "annotations": {"summary": alert.summary}}
        for alert in ALERTS
    ]
    return _text({"groups": [{"name": "kafka", "rules": rules}]})


def grafana_dashboard() -> str:
    """Returns a dashboard to import into Grafana, which then prompts for the data source."""
    source = {"type": "prometheus", "uid": "${datasource}"}
    panels = [
        {
            "id": number + 1,
            "type": "timeseries",
            "title": title,
            "datasource": source,
            "gridPos": {"x": 12 * (number % 2), "y": 8 * (number // 2), "w": 12, "h": 8},
            "fieldConfig": {"defaults": {"unit": unit, "min": 0}, "overrides": []},
            "targets": [{"refId": "A", "datasource": source, "expr": query, "legendFormat": legend}],
        }
        for number, (title, query, legend, unit) in enumerate(PANELS)
    ]
    variable = {"name": "datasource", "type": "datasource", "query": "prometheus", "label": "Prometheus"}
    return _text(
        {
            "title": "raftkafka",
            "uid": "raftkafka",
            "schemaVersion": 39,
            "refresh": "5s",
            "time": {"from": "now-15m", "to": "now"},
            "templating": {"list": [variable]},
            "panels": panels,
        }
    )


def _text(content: dict[str, Any]) -> str:
    return json.dumps(content, indent=2)
