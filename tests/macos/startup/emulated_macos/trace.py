"""Records which emulated behaviours a process has triggered, so that a test can prove that the emulation was active in it."""

import os
import posix

_PATH = os.environ.get("RAFTKAFKA_MACOS_TRACE")
_recorded: set[tuple[int, str]] = set()


def record(behaviour: str) -> None:
    """Appends the pid and the behaviour to the trace file, once per process."""
    entry = (os.getpid(), behaviour)
    if _PATH and entry not in _recorded:
        _recorded.add(entry)
        descriptor = posix.open(_PATH, os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o600)
        os.write(descriptor, f"{os.getpid()} {behaviour}\n".encode())
        os.close(descriptor)
