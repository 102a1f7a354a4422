"""Simulated admin clients. Each module exercises one feature. Start with `deleter`, which is a short example."""
