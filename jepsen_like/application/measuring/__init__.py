"""Measures the application before the first fault, so that a run can derive its waits, its input rate and its expectation.

Read in this order:
- `measurements`: the results. `timing` computes those that come from what the brokers observed.
- `baseline`: the steps of this part of a run. `sampling` follows some inputs to the outputs.
- `setup_problems`: what can go wrong in these steps.
- `rate`: finds the rate that the application sustains.
"""
