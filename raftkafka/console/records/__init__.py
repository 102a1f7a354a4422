"""Finds and decodes records for the message browser. Read `search`, `formats` and `schemas`, in this order."""
