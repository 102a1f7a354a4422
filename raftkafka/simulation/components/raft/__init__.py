"""A simulation of Raft alone, on a network that loses, repeats and reorders messages.

Start with `simulation.py`. `swarm.py` draws the faults of a seed, `wiping.py` replaces disks, and `invariants.py` checks every event.
"""
