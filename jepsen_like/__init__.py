"""Injects faults into clusters under client load, and checks what the clients observed, in the style of Jepsen.

Read in this order:

    jepsen_like.history     the history format: reading, recording and writing
    jepsen_like.checker     finds the anomalies in a history
    jepsen_like.chaos       runs real clients against a real cluster during faults (`make chaos`)
    jepsen_like.application runs a user's own service during faults (`raftkafka chaos --run`)

The first two are independent of raftkafka, and can check the history of any system: `python -m jepsen_like check HISTORY`.
"""
