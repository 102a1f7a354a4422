"""The general search. A profile describes one scenario, whereas the search derives a new scenario from each seed.

It combines the rows of tables, so any row can meet any other, and a new row joins the search without a new profile.

Read in this order:
- `ingredients.py` has the tables of workloads and of cluster conditions. `raftkafka.faults` has those of faults and message types.
- `exclusions.py` lists the combinations that the search avoids, each with its reason.
- `swarm.py` picks the rows of one seed.
- `episodes.py` generates the seed's fault plan, in which faults and held messages overlap on one node.
- `pairs.py` measures which rows met in a run, and reports the pairs that never met.
- `searches.py` lists the other searches that share the CPU time of `raftkafka sim-search`.

Source: Groce et al., "Swarm Testing" (2012).
"""
