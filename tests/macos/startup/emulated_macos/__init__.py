"""Gives this Linux process the documented behaviour of macOS, by replacing functions of the standard library.

It imports nothing from raftkafka, so it also works with earlier releases.
"""

import os

from emulated_macos import files, processes, sockets, trace


def install() -> None:
    """Turns the emulation on for the rest of this process."""
    processes.install()  # first, because psutil reads /proc when it is imported
    files.install()
    sockets.install()
    os.__all__ = [name for name in os.__all__ if hasattr(os, name)]
    trace.record("started")
