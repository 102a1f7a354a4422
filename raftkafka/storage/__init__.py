"""Partition logs on disk, in Apache Kafka's file formats.

A log is a directory of segments. Each segment is a file of record batches with sparse indexes. As in Apache Kafka, an append does not
wait for an fsync: replication provides durability, and recovery repairs the unflushed tail after a crash. The package reads and writes
through the `Disk` interface and requests fsyncs as `Persist` effects, so the simulator can run it and inject power failures.

Start with one log, in this order:
1. `record_batch.py`: the format of the data.
2. `segment.py` and `index.py`: one segment and its indexes. `segments.py` holds the list of segments.
3. `partition_log.py`: append, read and truncate. `bounds_file.py` records how far each log extends, and
   `removal.py` is the only place that removes records.
4. `leader_epochs.py` and `producers.py`: the state derived from the batches, for truncation and deduplication.
5. `log_manager.py`: all logs of a broker.

Then read `batches/`, `recovery/`, `lifecycle/`, `cleaner/`, `damage/` and `directories/` in any order.
"""
