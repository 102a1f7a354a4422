"""Simulated clients of compacted topics. Start with `table`. `changelog` adds transactions."""
