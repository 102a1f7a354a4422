"""The part of an application's run that starts processes and injects faults.

Read in this order:
- `run`: the steps of a run. `listeners` gives each instance its own addresses.
- `instances`: starts and restarts the application. `process` is one shell command with its children.
- `plan`: the default faults. `instance_faults` kills, restarts and pauses instances.
"""
