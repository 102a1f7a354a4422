"""Building blocks that every other package may import. Nothing here knows about Raft or replication.

Read these first, because the other packages assume them:
- `ids.py` and `errors.py`: node, topic and partition ids; Kafka's error codes and this project's exceptions.
- `disk.py` and `effect_queue.py`: the disk interface, the `Persist` effect (fsync), and the queue that enforces "persist before send".
- `observed.py`: the events that feed logs, metrics and traces.
- `scheduler.py`: the cooperative scheduler that splits long tasks into short steps.
- `failures.py`: how an unexpected exception is limited to one request, partition or group.
- `rules.py` and `rule_texts.py`: the safety rules that a simulation can switch off, and their descriptions.

The other modules are independent utilities for files, config syntax and data structures.
"""
