"""The tools that measure throughput and latency. Start with `producer/` and `consumer`."""
