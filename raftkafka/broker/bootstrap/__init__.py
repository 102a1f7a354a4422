"""Formats the log directories of a node before its first start, as `kafka-storage format` does.

Read `formatting.py` first. `initial_voters.py` and `initial_users.py` supply the first voters and SCRAM users of a new cluster.
`startup_checks.py` rejects directories that do not fit the config. `metadata_files.py` inspects the metadata log of a stopped node.
"""
