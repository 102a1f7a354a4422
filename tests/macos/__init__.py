"""Emulates macOS on Linux, in every Python process that a command starts. See docs/internals/macos.md.

    python -m tests.macos make cluster

`startup/` has the emulation itself. It is put on PYTHONPATH, where Python imports `sitecustomize` from before it runs any other code.

These behaviours are emulated, and no others:
- platform: `sys.platform` is `darwin` for this project's modules; Linux-only names are missing from `os` and `socket`.
- files: names are case-insensitive; `F_FULLFSYNC` exists and `os.fdatasync` does not; `pwritev` needs 1 to 1,024 buffers; there is no
  `/proc` or `/sys`.
- sockets: 127.0.0.1 is the only IPv4 loopback address; the listen backlog is 128; `accept` passes on `O_NONBLOCK`; `sendmsg` needs 1 to
  1,024 buffers.
- ended connections: after a reset, `setsockopt` and `getpeername` fail with EINVAL, and `accept` may give no address; `shutdown` of a
  closed direction fails with ENOTCONN; a send may fail with EPROTOTYPE.
- kqueue: the default selector reports reading and writing as separate events.
- processes: the limit on open files starts at 256 and cannot exceed 10,240; the product may not fork without exec; psutil cannot list all
  sockets; `sysctl` answers as on macOS.

These rules are not emulated, but a node's system calls were compared with them in Apple's kernel source (xnu 11417):
- a send may fail with ENOBUFS after it has taken some of the bytes: a node closes the connection, because a retry could repeat bytes.
- `accept` drops the connection if no descriptor is free: a node keeps descriptors free.
- a socket buffer size above the kernel's maximum is reduced or rejected: a node continues with the kernel's size.
- kqueue reports a closed or failed socket as readable and writable: a node learns the reason from the next receive or send.
- one read or write takes less than 2 GiB: a node stays below that size.
"""

from __future__ import annotations

import os
from collections import defaultdict
from collections.abc import Mapping
from pathlib import Path

_HERE = Path(__file__).parent


def emulating(environment: Mapping[str, str], *, trace: Path | None = None) -> dict[str, str]:
    """Returns the environment with the emulation enabled. Each process records the emulated behaviours that it triggers in `trace`."""
    added = {
        "PYTHONPATH": os.pathsep.join(filter(None, [str(_HERE / "startup"), environment.get("PYTHONPATH")])),
        "PATH": os.pathsep.join([str(_HERE / "bin"), environment.get("PATH", os.defpath)]),
    }
    return {**environment, **added, **({"RAFTKAFKA_MACOS_TRACE": str(trace)} if trace else {})}


def behaviours_met(trace: Path) -> Mapping[int, set[str]]:
    """Returns the emulated behaviours that each process has triggered so far, by pid."""
    met: defaultdict[int, set[str]] = defaultdict(set)
    for line in trace.read_text().splitlines():
        pid, _, behaviour = line.partition(" ")
        met[int(pid)].add(behaviour)
    return met
