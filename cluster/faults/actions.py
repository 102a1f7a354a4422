"""The action of each kind of fault in `vocabulary.KINDS`. `active_fault` shows how to write one."""

from __future__ import annotations

from collections.abc import Callable, Mapping

from raftkafka.cluster.faults import leadership_faults, network_faults, process_faults
from raftkafka.cluster.faults.active_fault import ActiveFault

ACTIONS: Mapping[str, Callable[[ActiveFault], None]] = {
    "kill": process_faults.kill,
    "kill-with-lag": process_faults.kill_with_lag,
    "kill-all": process_faults.kill,
    "stop": process_faults.stop,
    "rolling-restart": process_faults.rolling_restart,
    "pause": process_faults.pause,
    "stall": process_faults.stall,
    "stall-all": process_faults.stall,
    "elect-leader": leadership_faults.elect_leader,
    "flap-leader": leadership_faults.flap_leader,
    "reassign": leadership_faults.reassign,
    "unclean-election": leadership_faults.unclean_election,
    "wipe": process_faults.wipe,
    "slow-disk": process_faults.slow_disk,
    "slow-fsync": process_faults.slow_fsync,
    "disk-full": process_faults.disk_full,
    "clock-skew": process_faults.clock_skew,
    "wall-clock-jump": process_faults.wall_clock_jump,
    "isolate": network_faults.isolate,
    "isolate-in": network_faults.isolate_in,
    "isolate-out": network_faults.cut_one_way,
    "isolate-leader": network_faults.isolate_leader,
    "isolate-controller": network_faults.isolate_controller,
    "cut": network_faults.cut,
    "cut-one-way": network_faults.cut_one_way,
    "one-way": network_faults.one_way,
    "minority": network_faults.minority,
    "halves": network_faults.halves,
    "bridge": network_faults.bridge,
    "ring": network_faults.ring,
    "partition": network_faults.any_partition,
    "slow-network": network_faults.slow_network,
    "slow-links": network_faults.slow_links,
    "delay": network_faults.delay,
    "drop-connections": network_faults.drop_connections,
    "isolate-clients": network_faults.isolate_clients,
    "delay-clients": network_faults.delay_clients,
    "drop-client-connections": network_faults.drop_client_connections,
    "drop-response": network_faults.drop_response,
    "delay-responses": network_faults.delay_responses,
    "inject-error": network_faults.inject_error,
}
