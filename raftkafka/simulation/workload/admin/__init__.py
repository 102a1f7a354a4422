"""Simulated admin clients. Each exercises one feature. Start with `periodic`, their common loop, and `deleter`, a short example."""
