"""Tests of the "Late or repeated copy:" statement beside the handler of each message between nodes."""
