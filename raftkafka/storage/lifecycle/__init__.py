"""The log manager's work from startup to shutdown: `loading`, `flushes`, `checkpointing`, `retention`, `removal`, `closing`."""
