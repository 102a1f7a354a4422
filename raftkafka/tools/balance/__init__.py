"""The implementation of `raftkafka balance`, which shows broker load and the moves that the controller plans.

Read `queries.py` first: it queries the active controller, or falls back to metadata if the cluster does not support the request. `pages.py`
turns the response into tables, and `printing.py` prints them as plain text in a pipe or in colour on a terminal.
"""
