"""The console's HTTP routes, with one module for each feature. `brokers` is a short example."""
