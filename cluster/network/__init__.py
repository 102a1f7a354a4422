"""The ports and listeners of a local cluster.

Read in this order:
- `ports`: reserves a port by listening on it. `cluster.commands` decides which ports a new cluster tries.
- `port_numbers`: derives a node's controller port. `extra_ports` chooses its HTTP port and its port for remote clients.
- `advertising`: the listener for clients in containers and on other hosts.
"""
