"""The log manager's work from startup to shutdown.

Read in this order: `loading`, `verification`, `flushes`, `checkpointing`, `retention`, `removal` and `closing`.
"""
