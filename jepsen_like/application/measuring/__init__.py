"""Measures the application before the first fault. `measurements` holds the results, from which a run derives its waits."""
