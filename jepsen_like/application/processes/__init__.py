"""Starts the user's commands, and kills, pauses and stops the instances of the application.

Read in this order:
- `command`: one shell command with everything that it starts.
- `launcher`: starts every command of a run. `environment` gives it its variables, with `placeholders`, `free_ports` and `directories`.
- `control`: what a run can do to one start of an instance. `signal_control` does it with signals, `command_control` with the user's
  commands, and `container` with Docker or Podman.
- `instances`: restarts the instances, and records how each of their processes ended.
- `setup_keeper`: runs `--setup`, and later stops the servers that it has left running.
"""
