"""Keeps the former name of a command working. Its code is in `tests.teaching.labs.projects.matrix`."""

import runpy

if __name__ == "__main__":
    runpy.run_module("tests.teaching.labs.projects.matrix", run_name="__main__", alter_sys=True)
