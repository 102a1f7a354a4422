"""The steps of an application's run, from starting the cluster to writing the reports.

Read in this order:
- `run`: the steps. `brokers` configures the cluster, and `listeners` gives each instance its own addresses.
- `watch`: what the run knows while it is in progress. Every wait goes through it.
- `flow`: the inputs and the outputs while the run is in progress. `pacer` chooses the input rate.
- `suspicions`: the checks while the faults continue. `throttle` limits the CPU time of these and of `flow`.
- `catch_up`: the wait after the last fault. `survivors` checks that the shutdown has worked, and `verify` runs the user's own check.
- `tries`: the further runs of `--shrink`.
"""
