"""Keeps the former name of a command working. Its code is in `tests.jepsen_like.buggy_services.suite`."""

import runpy

if __name__ == "__main__":
    runpy.run_module("tests.jepsen_like.buggy_services.suite", run_name="__main__", alter_sys=True)
