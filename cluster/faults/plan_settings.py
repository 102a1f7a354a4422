"""What the keyword lines of a plan mean for real brokers.

`break` lines, broker configs and the number of nodes describe the cluster. A run that starts its own brokers applies them. A running
cluster must already have the rules and configs, because a run without them would report on something other than the plan. Every other
line concerns only the simulator, and gets a notice.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping

import attrs

from raftkafka.base.rules import BROKEN_RULES_KEY, NO_RULES, Rules, UnknownRule, names_of, rules_named
from raftkafka.cluster.layout import ClusterError, NodeLayout
from raftkafka.cluster.options.settings import CHOSEN_BY_THE_CLUSTER, broker_settings
from raftkafka.faults.kinds import InvalidFault
from raftkafka.faults.plan_format import PROPERTIES_PREFIX, KeywordLine, replaced_line_notices


@attrs.frozen(kw_only=True)
class PlanSettings:
    """The cluster that a plan describes."""

    broken_rules: Rules = NO_RULES
    configs: Mapping[str, str] = attrs.field(factory=dict)
    """Broker or topic configs for all nodes, as for `--set`."""
    node_count: int | None = None
    notices: tuple[str, ...] = ()

    def node_count_notices(self, actual: int) -> list[str]:
        """Returns a notice if the plan asks for another number of nodes."""
        if self.node_count in (None, actual):
            return []
        return [f"the plan sets node_count to {self.node_count}, but the cluster has {actual}."]


def plan_settings(lines: Iterable[KeywordLine]) -> PlanSettings:
    """Sorts the keyword lines of a plan. Raises `InvalidFault` for an unknown safety rule."""
    rules, node_count = NO_RULES, None
    configs: dict[str, str] = {}
    applied: list[KeywordLine] = []
    notices: list[str] = []
    for line in lines:
        key, value = _key_and_value(line)
        if line.keyword == "break" and line.values:
            rules |= _rules(line, ",".join(line.values))
        elif key.removeprefix(PROPERTIES_PREFIX) == BROKEN_RULES_KEY:
            rules |= _rules(line, value)
        elif key == "node_count" and value.isdecimal() and len(value) < 10:
            node_count = int(value)
            applied.append(KeywordLine(line.number, "set", [key, value]))
        elif value and _is_real_config(key):
            key = key.removeprefix(PROPERTIES_PREFIX)
            configs[key] = value
            applied.append(KeywordLine(line.number, "set", [key, value]))
        elif line.keyword != "format":
            notices.append(f"line {line.number}: {line.quoted} concerns only the simulator, and has no effect on real brokers.")
    notices += replaced_line_notices(applied)
    return PlanSettings(broken_rules=rules, configs=configs, node_count=node_count, notices=tuple(notices))


def require_settings(settings: PlanSettings, nodes: Iterable[NodeLayout]) -> None:
    """Raises `InvalidFault` if a node of a running cluster was started without a disabled rule or a config of the plan."""
    if settings.broken_rules or settings.configs:
        for node in nodes:
            _require_on_node(settings, node)


def _require_on_node(settings: PlanSettings, node: NodeLayout) -> None:
    from raftkafka.base.text_files import UnreadableText, read_text_file
    from raftkafka.broker.config.broker_config import EFFECTIVE_KEYS
    from raftkafka.broker.config.properties import parse_properties
    from raftkafka.metadata.config_defs import BROKER_DEFS

    try:
        entries = parse_properties(read_text_file(node.properties_path, comment_marks="#!"), source=str(node.properties_path))
        wanted = broker_settings(settings.configs, like_kafka=False)
    except (OSError, UnreadableText, ClusterError) as error:
        raise InvalidFault(f"the plan's configs cannot be compared with those of node {node.node_id}: {error}") from None
    actual = {key: each.default for key, each in BROKER_DEFS.items()} | {entry.key: entry.value for entry in entries}
    missing = {
        key: value
        for key, value in wanted.items()
        if actual.get(key) != value and (key in EFFECTIVE_KEYS or key not in BROKER_DEFS)  # The others are ignored by every node.
    }
    if not settings.broken_rules <= rules_named(actual.get(BROKEN_RULES_KEY) or ""):
        missing[BROKEN_RULES_KEY] = names_of(settings.broken_rules)
    if missing:
        pairs = ", ".join(f"{key}={value}"[:200] for key, value in missing.items())
        raise InvalidFault(
            f"the plan's `break` and `set` lines need {pairs}, but node {node.node_id} was started without that, so the run would test "
            "something else. Start the cluster with these configs (`--set KEY=VALUE`, or `settings` in a test), remove the lines, or use "
            "`raftkafka chaos --plan`, which starts its own brokers."
        )


def _key_and_value(line: KeywordLine) -> tuple[str, str]:
    """Returns the two parts of `set KEY VALUE` or `set KEY=VALUE`, or empty strings for any other line."""
    if line.keyword != "set" or not line.values:
        return "", ""
    key, *value = re.split(r" ?= ?| ", " ".join(line.values), maxsplit=1)
    return key, "".join(value)


def _is_real_config(key: str) -> bool:
    """Returns whether the key of a `set` line is a config that a real cluster can take. The simulator needs the prefix `properties.`."""
    from raftkafka.metadata.config_defs import BROKER_DEFS, TOPIC_DEFS

    if key.removeprefix(PROPERTIES_PREFIX) in CHOSEN_BY_THE_CLUSTER:
        return False
    return key.startswith(PROPERTIES_PREFIX) or key in BROKER_DEFS or key in TOPIC_DEFS


def _rules(line: KeywordLine, names: str) -> Rules:
    try:
        return rules_named(names)
    except UnknownRule as error:
        raise InvalidFault(f"line {line.number}: {error}") from None
