"""Measures the application before the first fault, so that a run can derive its waits, its input rate and its expectation.

Read in this order:
- `measurements`: the results. `timing` computes those that come from what the brokers observed.
- `baseline`: the steps of this part of a run. `setup_problems` says what can go wrong in it.
- `rate`: finds the rate that the application sustains.
"""
