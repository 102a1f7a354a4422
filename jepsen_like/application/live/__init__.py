"""What a run knows while it is in progress. The measurement, the faults and the steps of the run all use it.

Read in this order:
- `watch`: the observations so far. Every wait goes through it. `listeners` gives each instance its own addresses.
- `flow`: the inputs and the outputs. `throttle` limits the CPU time of reading them.
- `pacer`: chooses the input rate. `rate` finds the rate that the application sustains.
"""
