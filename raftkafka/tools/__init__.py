"""Python versions of Apache Kafka's command-line tools, with the same options, output and exit codes.

Read it in this order:

1. `registry.py` lists the tools, and `run.py` runs one and reports its errors.
2. `options.py` and `subcommands.py` parse command lines like the two Java libraries that Apache Kafka's tools use.
3. `admin.py` connects an admin tool to a cluster, and `clients.py` creates producers and consumers with confluent-kafka.
4. `groups.py` is a short, complete tool. Every other tool is also one module or package with a `main` function.

The `java_*.py` modules reproduce Java's error messages, number formats and hash order, so that scripts can parse the same output.
`balance/` belongs to `raftkafka balance`, which has no counterpart in Apache Kafka.
"""
