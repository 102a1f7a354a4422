"""Starts the user's commands, and kills, pauses and stops the instances of the application.

Read in this order:
- `command`: one shell command with everything that it starts.
- `launcher`: starts every command of a run. `environment` gives it its variables, with `placeholders`, `free_ports` and `directories`.
- `control`: kills, stops and pauses an instance, with signals or the user's commands. `container` has those of Docker and Podman.
- `instances`: restarts the instances, and records how each of their processes ended.
- `setup_keeper`: runs `--setup`, and later stops the servers that it has left running.
"""
