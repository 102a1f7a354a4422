"""Starts, finds and signals the processes of a local cluster.

Read in this order:
- `processes`: the processes of the nodes. `environment` has the variables that they inherit.
- `process_table`: what the operating system knows about a process or a port.
- `fork_server`: starts several nodes from one process that has already imported the broker.
- `control_sockets`: the connections through which a parent process controls the nodes of a temporary cluster.
- `console_process`: the process of the web console.
"""
