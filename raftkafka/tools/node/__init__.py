"""The tools that act on a node of this machine.

Read in this order: `storage` formats a node, `server_start` runs it, and `server_stop` stops it.
"""
