"""Measures the application before the first fault, so that a run can derive its waits, its input rate and its expectation.

Read in this order:
- `baseline`: the steps of this part of a run. `sampling` follows some inputs to the outputs.
- `timing`: computes the results that come from what the brokers observed.
"""
