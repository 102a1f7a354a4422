"""The faults of an application's run.

Read in this order:
- `trials`: one named fault, or a few that belong together. `default_faults` plans them, or `plan_trials` takes them from a plan.
- `instance_plan` and `broker_plan` have the essential trials. `early_commits` adds trials if the application commits too early.
- `rounds` has the trials that three rules generate. `request_plan` fails every request, with the errors of `request_table`. `role_plan`
  hits every role, with the faults of `role_table`; `followers` finds one of the roles. `situations` and `loads` vary what a fault meets.
- `agenda`: which trials this cluster runs. `estimates` gives their order, time and shard, and `claims` divides them among the jobs.
- `trial_runner` injects one trial, and returns its result.
- `schedule`: injects the default faults or the user's plan, and keeps their record.
- `holds`: the faults that last until the application has recovered. `recovery` waits for that, and `hits` for a request.
- `instance_faults`: kills, restarts and pauses instances. `aiming` waits for the right moment, which `moments` recognizes.
  `expiry` lets one start without its offsets.
- `sessions` and `takeover`: what happens to the partitions of an instance that is down or paused.
"""
