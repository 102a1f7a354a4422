"""The faults and their text, for both the simulator (`simulation/faults`) and real processes (`cluster/faults`).

Read in this order:
- `kinds.py` is the table of all kinds of fault.
- `parser.py` reads one fault, such as `kill leader:orders:0`.
- `plan_format.py` reads a plan, which gives each fault a start and a duration.
- `links.py` says which links each network partition cuts.
"""
