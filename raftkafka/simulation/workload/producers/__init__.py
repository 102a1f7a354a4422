"""Simulated producers. Read `producer`, `partition_queue` and `batch`, in this order."""
