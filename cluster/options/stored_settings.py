"""Stores the `--set`, `--like-kafka` and `--racks` options of `cluster up`, so that restarted and added nodes keep them.

Invariants
- The options change only while all nodes are stopped. Nodes with different session timeouts would fence each other in a rolling restart.
- Invalid options change no file.
"""

from __future__ import annotations

from collections.abc import Mapping

import attrs

from raftkafka.cluster.folder.node_files import settings_of, write_settings
from raftkafka.cluster.hints import advise
from raftkafka.cluster.layout import ClusterError, ClusterLayout, save_layout
from raftkafka.cluster.options.racks import RACK_KEY, checked_racks, rack_settings
from raftkafka.cluster.options.settings import broker_settings, check_settings, is_like_kafka, mode_settings
from raftkafka.cluster.process_control.processes import ProcessState, process_state

_MIN_ISR_KEY = "min.insync.replicas"


def with_settings(layout: ClusterLayout, given: Mapping[str, str], *, like_kafka: bool | None) -> ClusterLayout:
    """Returns the layout with these options added, and updates the existing `server.properties`. None keeps the current mode."""
    if not given and like_kafka is None:
        return layout
    written = {node: settings_of(node) for node in layout.nodes if node.properties_path.exists()}
    current = list(written.values()) or [layout.settings]
    wanted = broker_settings(given, like_kafka=False)
    if like_kafka is not None and any(is_like_kafka(each) != like_kafka for each in current):
        wanted = mode_settings(like_kafka=like_kafka) | wanted
    check_settings({**layout.settings, **wanted})
    changed = {key: value for key, value in wanted.items() if any(each.get(key) != value for each in current)}
    if layout.formed and _MIN_ISR_KEY in changed:
        raise ClusterError(
            f"cluster {layout.name} stored {_MIN_ISR_KEY} in its metadata when it first started. Change it in the running cluster with "
            f"`kafka-configs --bootstrap-server {layout.nodes[0].address} --alter --broker-defaults --add-config "
            f"{_MIN_ISR_KEY}={changed[_MIN_ISR_KEY]}`."
        )
    if changed:
        _require_stopped(layout, f"another value of {', '.join(changed)}")
    layout = attrs.evolve(layout, settings={**layout.settings, **wanted})
    if changed and written:
        save_layout(layout)  # It is saved first, because a repeated command compares the options with the nodes' files.
        for node in written:
            write_settings(node, changed)
    return layout


def with_racks(layout: ClusterLayout, given: str | None, *, settings: Mapping[str, str]) -> ClusterLayout:
    """Returns the layout with these racks. None keeps the current ones. `settings` are those that the same command sets.

    The racks and a rack for all nodes replace each other. This changes no file, because the other options may still be invalid.
    """
    if given is None:
        return attrs.evolve(layout, racks=()) if RACK_KEY in settings else layout
    racks = checked_racks(given, settings)
    if racks != layout.racks:
        _require_stopped(layout, "other racks")
    other_settings = {key: value for key, value in layout.settings.items() if key != RACK_KEY}
    return attrs.evolve(layout, racks=racks, settings=other_settings)


def write_racks(layout: ClusterLayout) -> None:
    """Puts the racks into the existing `server.properties` of the nodes that are stopped."""
    for node in layout.nodes:
        if node.properties_path.exists() and process_state(node) is ProcessState.STOPPED:
            kept = {key: value for key, value in settings_of(node).items() if key != RACK_KEY}
            write_settings(node, rack_settings(layout.racks, node.node_id, kept))


def _require_stopped(layout: ClusterLayout, difference: str) -> None:
    if any(process_state(node) is not ProcessState.STOPPED for node in layout.nodes):
        raise ClusterError(
            f"cluster {layout.name} is running with {difference}. "
            f"Stop it with `{advise(layout.name, 'cluster-down')}`, which keeps its data, and repeat this command."
        )
