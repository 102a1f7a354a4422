"""A demonstration of load balancing: one broker starts with all leaders under a skewed load, and the controller spreads them.

Start with `run`. `sampler` measures the brokers' load, `reasons` fetches the controller's explanations, and `picture` draws the chart.
"""
