"""Keeps a student's simulated processes from sharing state, although they all run in one interpreter.

Read the modules in this order:

1. `containers`: finds the dicts, lists and classes that a student's code can reach through its imports.
2. `libraries`: gives each process its own contents of the containers that the code changes.
3. `channels`: notices communication through files and sockets, which cannot be isolated.

This is not a sandbox. `docs/learn/grading.md` lists what a deliberate cheat can still do.
"""
