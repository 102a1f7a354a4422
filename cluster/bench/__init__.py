"""The benchmark. It measures raftkafka and Apache Kafka with the same clients, on the same host, in the same run.

Start with `run`, which schedules the measurements and prints the table. `measures` has throughput, latency and failover. The other modules
each measure one subject. `raftkafka.cluster.systems` starts the clusters.
"""
