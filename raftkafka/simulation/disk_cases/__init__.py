"""The search of what operators do to disks: they remove, shorten, corrupt, copy, restore and move files, on any number of replicas.

Such a case may destroy every copy of a record, so its check is weaker than that of other runs. docs/internals/search.md describes it.
Only `simulated.py` knows the simulated world. `tests/differential` runs the same cases on real processes of raftkafka and of Apache Kafka.

Read in this order:
- `cases.py` defines a case as a list of steps, and `draw.py` derives one from a seed.
- `run.py` goes through the phases of a case. `steps.py` performs the steps, and `checks.py` checks the result.
- They work on a `Runtime` (`runtime.py`). `simulated.py` is the simulator's runtime.
- `operations.py` changes the files, and `recovery.py` follows the manual afterwards.
- `damage_reports.py` makes the simulated brokers report their damage late, and checks which replicas the controller trusts.
- `ledger.py` decides which records must survive, from what `stored_logs.py` reads on the disks. `replicas.py` has the exceptions.
- `producers.py`, `consumer.py` and `admin.py` are the clients, which send their requests through `wire.py`.
"""
