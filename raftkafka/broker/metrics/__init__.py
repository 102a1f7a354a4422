"""The metrics of a node, in the Prometheus text format and under Apache Kafka's names.

The hot path only increments counters. The page is computed from them when it is scraped.

Read in this order:
1. `page.py`: assembles the page. `text.py` writes the text format.
2. The counters: `request_counts.py`, `replica_counts.py`, `node_counts.py`, `events.py` and `commit_times.py`.
   `counter_history.py` derives recent rates from them.
3. The `*_page.py` modules: one section of the page each.
"""
