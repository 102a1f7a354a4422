"""The client ids with which the test API and the fault injector talk to the brokers.

A broker of a temporary cluster exempts these clients from the faults between clients and brokers, which are meant for the application.
"""

TESTING = "raftkafka-testing"
"""Produces and reads records, and manages topics, for a test."""
CLUSTER = "raftkafka-cluster"
"""Reads the state of the cluster."""
FAULTS = "raftkafka-faults"
"""Finds the targets of faults, and moves leaders."""

ALL = frozenset({TESTING, CLUSTER, FAULTS})
