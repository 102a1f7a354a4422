"""Simulated admin clients. Each module exercises one feature, and `deleter` is a short example."""
