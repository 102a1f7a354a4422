"""The deterministic simulator. It runs real broker nodes on a simulated network, disks and clocks, all driven by one seed.

A run injects faults while clients produce and consume, and checks invariants throughout.
docs/internals/simulation.md explains how to use it.

Read in this order:
- `run.py` goes through the phases of one run, and `profiles.py` defines its parameters.
- `world.py` connects the event loop (`events.py`), the machines (`machine.py`, `disk.py`, `clock.py`) and the network (`network.py`).
- `holds.py` makes chosen messages late, and `traffic.py` reads their types.
- `faults/` injects faults, and `workload/` has the clients, which send their requests through `client.py`.
- `invariants/` checks safety during the run, `liveness.py` checks recovery after it, and `checks.py` checks the final logs.
- `search/` derives a new scenario from each seed.
- `shrink.py` minimizes a failing run, and `script.py` saves it as a plan file. `counterexamples/` has one for each safety rule.
- `trace.py` writes the event log, and `trace_recorder.py` records a run for the viewer.
"""
