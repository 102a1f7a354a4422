"""The simulated clients: producers, consumers, share group members and admin clients. Each one is a task that runs in virtual time.

Read the modules in this order:
1. `settings` says which clients a run has, and `clients` starts and stops them.
2. `recording` collects the history that the consistency checker reads, and `metadata_cache` is a client's metadata cache.
   `requests` builds the requests that several clients send.
3. `producers/` and `consumers/` are the basic clients.
4. `groups/`, `share/`, `transactions/`, `compaction/` and `admin/` each add the clients of one subject.
"""
