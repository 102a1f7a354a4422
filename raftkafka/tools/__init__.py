"""Python versions of Apache Kafka's command-line tools, with the same options, output and exit codes.

Read it in this order:

1. `registry.py` lists the tools, and `run.py` runs one and reports its errors.
2. `command_line/` parses options and formats output.
3. `admin.py` connects an admin tool to a cluster, and `librdkafka/` creates producers and consumers.
4. `groups.py` is a short, complete tool. Every other tool also has a `main` function.

`balance/` belongs to `raftkafka balance`, which has no counterpart in Apache Kafka.
"""
