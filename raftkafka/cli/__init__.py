"""The `raftkafka` program: its commands, their options and their output. The work itself is done by other packages.

Read it in this order:

1. `main.py` dispatches the command line. `broker.py` and the Kafka tools bypass click so that they start quickly.
2. `commands.py` assembles the click commands, and `help_sections.py` groups them in `--help`.
3. The other `*_command.py` and `*_commands.py` modules declare the commands for one subject each.
4. `simulator/` has the simulator's commands.

`fork_server.py` is a helper process that starts the nodes of a local cluster. `interrupts.py` changes what Ctrl-C does.
"""
