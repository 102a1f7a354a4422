"""The faults of an application's run.

Read in this order:
- `trials`: one named fault, or a few that belong together. `default_faults` plans them, or `plan_trials` takes them from a plan.
- `instance_plan`, `broker_plan` and `leadership_plan` choose the default trials from what the application uses. `followers` finds the
  followers that it reads from, and `early_commits` adds trials if it commits too early.
- `agenda`: which trials this cluster runs. `estimates` gives their order, time and shard, and `claims` divides them among the jobs.
- `trial_runner` injects one trial, and returns its result.
- `schedule`: injects the default faults or the user's plan, and keeps their record.
- `holds`: the faults that last until the application has recovered. `recovery` waits for that.
- `instance_faults`: kills, restarts and pauses instances. `aiming` waits for the right moment, which `moments` recognizes.
- `sessions` and `takeover`: what happens to the partitions of an instance that is down or paused.
"""
