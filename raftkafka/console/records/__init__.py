"""Finds, decodes and encodes records for the message browser. Read `search`, `formats`, `serdes` and `schemas`, in this order."""
