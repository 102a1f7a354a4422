"""The message declarations, with one file per API. Each class covers all versions. They follow Apache Kafka 4.4; see `protocol.schema`.

Start with `heartbeat`, which is a short example.
"""
