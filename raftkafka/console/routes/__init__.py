"""The console's HTTP routes, with one module for each feature. Start with `brokers`, which is a short example."""
