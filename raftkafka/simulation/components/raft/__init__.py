"""A simulation of Raft alone, on a network that loses, repeats and reorders messages.

Start with `simulation.py`. `swarm.py` draws the faults of a seed, `wiping.py` replaces disks, and `short_run.py` is the variant that
`raftkafka sim-search` runs. `invariants.raft_checker` checks every event, as in the simulation of a whole cluster.
"""
