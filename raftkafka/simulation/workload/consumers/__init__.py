"""Simulated consumers that use no group. Read `consumer`, `fetcher` and `fetch_session`, in this order."""
