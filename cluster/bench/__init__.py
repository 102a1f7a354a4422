"""The benchmark. It measures raftkafka, an earlier commit of it, and Apache Kafka with the same clients, on the same host, in the same run.

Start with `run`, which schedules the measurements. `loads` and `operations` turn measurements into rows of the `table`, and `warming`
decides when a system is warm. The other modules each measure one subject. `raftkafka.cluster.systems` starts the clusters.
"""
