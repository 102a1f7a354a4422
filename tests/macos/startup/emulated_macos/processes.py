"""Processes on macOS: the platform's name, a low limit on open files, no safe fork, and what psutil may not do there."""

import os
import resource
import sys
from typing import Any, NoReturn

from emulated_macos import trace

DEFAULT_OPEN_FILES = 256
MAX_OPEN_FILES = 10_240
RLIM_INFINITY = 2**63 - 1

_PROJECT = ("raftkafka", "jepsen_like", "tests")
_MISSING_IN_OS = "sched_getaffinity sched_setaffinity sched_setscheduler pidfd_open P_PIDFD getresuid setresuid unshare setns"
_LIMIT_IS_INHERITED = "RAFTKAFKA_MACOS_LIMIT_SET"

_fork, _getrlimit, _setrlimit = os.fork, resource.getrlimit, resource.setrlimit
_LINUX_INFINITY = resource.RLIM_INFINITY


def install() -> None:
    _restrict_psutil()
    for name in _MISSING_IN_OS.split():
        vars(os).pop(name, None)
    os.fork = fork
    del sys.platform
    sys.__getattr__ = _attribute_of_sys
    # Only the first process starts with the default limit. Its children inherit whatever it has raised the limit to.
    if _LIMIT_IS_INHERITED not in os.environ:
        os.environ[_LIMIT_IS_INHERITED] = "1"
        _setrlimit(resource.RLIMIT_NOFILE, (DEFAULT_OPEN_FILES, _getrlimit(resource.RLIMIT_NOFILE)[1]))
    del resource.prlimit
    resource.getrlimit, resource.setrlimit, resource.RLIM_INFINITY = getrlimit, setrlimit, RLIM_INFINITY


def _attribute_of_sys(name: str) -> str:
    """Only this project's modules see "darwin". Trio and the standard library would choose system calls that Linux does not have."""
    if name != "platform":
        raise AttributeError(f"module 'sys' has no attribute {name!r}")
    return "darwin" if _package_of_caller() in _PROJECT else "linux"


def fork() -> int:
    """The system libraries of macOS may crash in a child that does not call exec, so the emulation rejects such a fork in the product."""
    if _package_of_caller() in ("raftkafka", "jepsen_like"):
        trace.record("fork")
        raise RuntimeError("fork without exec is not safe on macOS")
    return _fork()


def _package_of_caller() -> str:
    """Returns the top-level package of the code that called our caller. `__spec__` has the real name of a module that was run with -m."""
    names = sys._getframe(2).f_globals
    spec = names.get("__spec__")
    return (spec.name if spec else names.get("__name__", "")).partition(".")[0]


def getrlimit(kind: int) -> tuple[int, int]:
    soft, hard = (RLIM_INFINITY if limit == _LINUX_INFINITY else limit for limit in _getrlimit(kind))
    return soft, RLIM_INFINITY if kind == resource.RLIMIT_NOFILE else hard


def setrlimit(kind: int, limits: tuple[int, int]) -> None:
    """The hard limit on open files is reported as unlimited, but a soft limit above OPEN_MAX is rejected."""
    soft, hard = (_LINUX_INFINITY if limit == RLIM_INFINITY else limit for limit in limits)
    if kind == resource.RLIMIT_NOFILE:
        if not 0 <= limits[0] <= MAX_OPEN_FILES:
            raise ValueError("current limit exceeds maximum limit")
        if hard == _LINUX_INFINITY:
            hard = _getrlimit(kind)[1]
            soft = min(soft, hard)
    _setrlimit(kind, (soft, hard))


def _restrict_psutil() -> None:
    try:
        import psutil
    except ImportError:  # such as the interpreter that creates a virtual environment
        return

    def net_connections(*_: Any, **__: Any) -> NoReturn:
        raise psutil.AccessDenied  # only root may list the sockets of all processes

    psutil.net_connections = net_connections
    for name in ("io_counters", "cpu_affinity", "cpu_num", "rlimit", "ionice", "memory_maps"):
        delattr(psutil.Process, name)
