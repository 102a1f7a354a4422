"""The tools that act on a node of this machine: `storage` formats it, `server_start` runs it, and `server_stop` stops it."""
