"""Finds and decodes records for the message browser. Read `search`, `fetching`, `formats` and `schemas`, in this order."""
