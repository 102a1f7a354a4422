"""The steps of an application's run, from starting the cluster to writing the reports.

Read in this order:
- `run`: the steps. `brokers` configures the cluster.
- `suspicions`: the checks while the faults continue. A `look` applies them to the events that are not `checked` yet.
- `fail_fast`: ends the faults after a suspicion.
- `catch_up`: the wait after the last fault. `survivors` checks that the shutdown has worked, and `verify` runs the user's own check.
- `jobs`: several runs at once, which share the trials. `job_process` is one of them.
- `tries`: the further runs of `--shrink`.
"""
