"""The environment variables that brokers inherit from the program that starts them.

A broker reads `KAFKA_...` variables as settings that override its file. Applications use the same names, often in a `.env` file that they
share with a Kafka container.
"""

from __future__ import annotations

import os
import re

_PREFIX = "KAFKA_"
_TOPOLOGY = re.compile(
    r"KAFKA_(NODE_ID|BROKER_ID|PROCESS_ROLES|LOG_DIRS?|METADATA_LOG_DIR|(ADVERTISED_)?(LISTENERS|HOST_NAME|PORT)|HTTP_LISTENER|ZOOKEEPER_.*"
    r"|CFG_.*"
    r"|LISTENER_SECURITY_PROTOCOL_MAP|INTER_BROKER_LISTENER_NAME|SECURITY_INTER_BROKER_PROTOCOL"
    r"|CONTROLLER_(LISTENER_NAMES|QUORUM_VOTERS|QUORUM_BOOTSTRAP_SERVERS))"
)
"""The variables that describe a node's identity, directories, listeners or quorum. They can only be meant for another cluster, like those
with the prefix of Bitnami's image."""

_DIAGNOSTICS = frozenset({"PYTHONWARNINGS", "PYTHONDEVMODE", "PYTHONTRACEMALLOC", "PYTHONINSPECT", "RAFTKAFKA_LOG_FORMAT"})
"""These would make a broker fail on a warning, run slowly, or write a log that the starting program cannot read."""


def isolated_environment() -> dict[str, str]:
    """The environment for the brokers of a test, a chaos run or a benchmark, which get all their settings from their files."""
    return {name: value for name, value in os.environ.items() if not name.startswith(_PREFIX) and name not in _DIAGNOSTICS}


def development_environment() -> dict[str, str]:
    """The environment for the brokers of `raftkafka cluster up`. `KAFKA_...` variables apply, unless they would change the topology."""
    return {name: value for name, value in os.environ.items() if not _TOPOLOGY.fullmatch(name)}


def environment_notices() -> list[str]:
    """Tells the user which `KAFKA_...` variables `development_environment` passes on or removes. Values may be secret and are left out."""
    names = sorted(name for name in os.environ if name.startswith(_PREFIX))
    ignored = [name for name in names if _TOPOLOGY.fullmatch(name)]
    passed = [name for name in names if name not in ignored]
    notices = []
    if ignored:
        notices.append(f"notice: ignoring {', '.join(ignored)} from the environment: the cluster has its own ids, ports and directories.")
    if passed:
        notices.append(f"notice: the brokers inherit {', '.join(passed)}. A variable that names a setting overrides server.properties.")
    return notices
