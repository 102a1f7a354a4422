"""The faults of an application's run.

Read in this order:
- `search`: the default faults, each of which waits until the application works, and is repeated if it misses.
- `trials`: one fault of the search. `instance_plan`, `broker_plan` and `leadership_plan` choose them from what the application uses.
- `trial_runner` injects one trial. `plan_trials` takes the trials from a plan instead, and `fail_fast` ends the faults after a suspicion.
- `schedule`: injects the default faults or the user's plan, and keeps their record.
- `holds`: the faults that last until the application has recovered. `recovery` waits for that, and `resumption` recognizes it.
- `instance_faults`: kills, restarts and pauses instances. `aiming` waits for the right moment, which `moments` recognizes.
- `sessions` and `takeover`: what happens to the partitions of an instance that is down or paused.
"""
