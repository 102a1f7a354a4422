"""Differential tests: seeded random request sequences go to Apache Kafka and to raftkafka, and the responses must be equal.

`brokers.py` starts the two brokers, `pair.py` sends and compares, and `aliases.py` hides the ids that each broker generates.
"""
