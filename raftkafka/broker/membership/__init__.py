"""The broker's membership of the cluster, from registration to graceful shutdown (KIP-631).

Read in this order:
1. `lifecycle.py`: registers the broker and sends heartbeats.
2. `session.py`: the lease that the heartbeats renew. `stalls.py` and `adaptive_timeout.py` allow for pauses of the process.
3. `shutdown.py`: the steps of a graceful shutdown.
4. `directory_reports.py`: reports the state of the log directories to the controller. `log_reports.py` describes incomplete logs.
5. `suspects.py`: tracks brokers that have probably crashed but are not fenced yet.
"""
