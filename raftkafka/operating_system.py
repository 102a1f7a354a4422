"""The differences between Linux (including WSL) and macOS. Other modules call these functions and never test for a system themselves.

Each function checks for the feature that it needs at the time of the call, so a test can emulate another system. The module can be imported
everywhere, including Windows and the browser: it imports the modules that those lack inside its functions.

Sources: fsync(2), fcntl(2), setrlimit(2) and tcp(4) of macOS; fsync(2), proc(5) and tcp(7) of Linux.
"""

from __future__ import annotations

import contextlib
import errno
import functools
import os
import stat
import sys
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any, Protocol

if TYPE_CHECKING:
    import socket

WINDOWS_MESSAGE = "raftkafka does not run on native Windows: install and run it in WSL (Windows Subsystem for Linux)."

MAX_IO_BUFFERS = 1024
"""The most buffers that one `pwritev` or `sendmsg` call accepts (IOV_MAX) on both systems."""

READ, WRITE = 0x1, 0x4
"""The events of a `Poll`. The values are those of EPOLLIN and EPOLLOUT."""

_NOT_SUPPORTED = (errno.ENOTSUP, errno.EOPNOTSUPP, errno.EINVAL, errno.ENOTTY, errno.ENOSYS)
_MAX_OPEN_FILES = 1 << 20
_MACOS_OPEN_MAX = 10_240
_MACOS_TCP_RXT_CONNDROPTIME = 0x80
_SYSCTL_TIMEOUT_S = 2.0
_PR_SET_CHILD_SUBREAPER = 36
_NO_MEMORY_LIMIT = 1 << 62


def is_linux() -> bool:
    """Whether this is Linux, which includes WSL."""
    return sys.platform == "linux"


def is_macos() -> bool:
    """Whether this is macOS."""
    return sys.platform == "darwin"


def is_windows() -> bool:
    """Whether this is native Windows, where a broker cannot run."""
    return sys.platform == "win32"


def exit_on_windows() -> None:
    """Exits with one sentence on native Windows. Every entry point calls this before it imports a module that Windows lacks."""
    if is_windows():
        sys.exit(WINDOWS_MESSAGE)


# Files.


def sync_file(descriptor: int) -> None:
    """Makes the content and the metadata of an open file or directory durable. Raises `OSError`."""
    _sync(os.fsync, descriptor)
    _flush_drive_cache(descriptor)


@contextlib.contextmanager
def sync_batch() -> Iterator[Callable[[str], None]]:
    """Yields a function that takes the path of a file or directory. All of these paths are durable when the block ends. Raises `OSError`.

    On macOS a flush of the drive's cache is slow, and covers everything that was fsynced on that drive before. A batch therefore flushes
    each drive once, at its end.
    """
    drives: dict[int, int] = {}
    with contextlib.ExitStack() as kept_open:

        def sync(path: str) -> None:
            descriptor = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
            try:
                _sync(getattr(os, "fdatasync", os.fsync), descriptor)
                if _full_fsync_command() is not None and (drive := os.fstat(descriptor).st_dev) not in drives:
                    drives[drive] = os.dup(descriptor)
                    kept_open.callback(os.close, drives[drive])
            finally:
                os.close(descriptor)

        yield sync
        for descriptor in drives.values():
            _flush_drive_cache(descriptor)


def write_buffers(descriptor: int, buffers: Sequence[bytes | bytearray | memoryview], position: int) -> int:
    """Writes the buffers at a position with one system call, and returns the number of bytes written, which may be less than all."""
    if buffers and hasattr(os, "pwritev"):  # macOS has it since version 11, and rejects a call without buffers
        return os.pwritev(descriptor, buffers[:MAX_IO_BUFFERS], position)
    return os.pwrite(descriptor, b"".join(buffers), position)


def _sync(call: Callable[[int], None], descriptor: int) -> None:
    try:
        call(descriptor)
    except OSError as error:
        # Some shared folders of virtual machines and network file systems cannot fsync a directory.
        if error.errno not in _NOT_SUPPORTED or not stat.S_ISDIR(os.fstat(descriptor).st_mode):
            raise


def _full_fsync_command() -> int | None:
    import fcntl

    return getattr(fcntl, "F_FULLFSYNC", None)


def _flush_drive_cache(descriptor: int) -> None:
    """On macOS fsync only hands the data to the drive, which may lose or reorder it in a power failure. Linux needs no second call."""
    import fcntl

    command = _full_fsync_command()
    if command is None:
        return
    try:
        fcntl.fcntl(descriptor, command)
    except OSError as error:
        # On a file system without F_FULLFSYNC, such as a network share, the preceding fsync is the best available. An I/O error is raised.
        if error.errno not in _NOT_SUPPORTED:
            raise


# Sockets.


def set_unacknowledged_timeout(sock: socket.socket, timeout_ms: int) -> None:
    """Makes TCP drop the connection when sent data stays unacknowledged for this long, if the system supports that."""
    import socket

    with contextlib.suppress(OSError):
        if (option := getattr(socket, "TCP_USER_TIMEOUT", None)) is not None:
            sock.setsockopt(socket.IPPROTO_TCP, option, timeout_ms)
        elif is_macos():
            sock.setsockopt(socket.IPPROTO_TCP, _MACOS_TCP_RXT_CONNDROPTIME, max(1, timeout_ms // 1000))


class Poll(Protocol):
    """A set of watched descriptors, with the interface of `select.epoll`. Its own descriptor is readable while one of them is ready."""

    def register(self, descriptor: int, events: int, /) -> None: ...

    def modify(self, descriptor: int, events: int, /) -> None: ...

    def unregister(self, descriptor: int, /) -> None: ...

    def poll(self, timeout_s: float, max_events: int, /) -> list[tuple[int, int]]: ...

    def fileno(self) -> int: ...

    def close(self) -> None: ...


def open_poll() -> Poll:
    """Returns epoll itself on Linux, which saves a layer of Python on every wake-up, and the standard selector (kqueue) on macOS."""
    import select

    return _SelectorPoll() if is_macos() else getattr(select, "epoll", _SelectorPoll)()


class _SelectorPoll:
    def __init__(self) -> None:
        import selectors

        self._selector = selectors.DefaultSelector()
        self._to_selector = {READ: selectors.EVENT_READ, WRITE: selectors.EVENT_WRITE}
        self._to_selector[READ | WRITE] = selectors.EVENT_READ | selectors.EVENT_WRITE
        self._from_selector = {theirs: ours for ours, theirs in self._to_selector.items()}

    def register(self, descriptor: int, events: int, /) -> None:
        self._selector.register(descriptor, self._to_selector[events])

    def modify(self, descriptor: int, events: int, /) -> None:
        self._selector.modify(descriptor, self._to_selector[events])

    def unregister(self, descriptor: int, /) -> None:
        self._selector.unregister(descriptor)

    def poll(self, timeout_s: float, _max_events: int, /) -> list[tuple[int, int]]:
        return [(key.fd, self._from_selector[events]) for key, events in self._selector.select(timeout_s) if events]

    def fileno(self) -> int:
        return self._selector.fileno()

    def close(self) -> None:
        self._selector.close()


def port_owner_command(port: int) -> str:
    """The shell command that shows which process listens on a TCP port, for error messages."""
    return "ss -ltnp" if is_linux() else f"lsof -nP -iTCP:{port} -sTCP:LISTEN"


# This process.


def open_file_limit() -> int:
    """The number of file descriptors that this process may have open."""
    import resource

    soft = resource.getrlimit(resource.RLIMIT_NOFILE)[0]
    return _MAX_OPEN_FILES if soft == resource.RLIM_INFINITY else min(soft, _MAX_OPEN_FILES)


def open_file_count() -> int:
    """The number of file descriptors that this process has open. If the system does not list them, only the standard streams count."""
    try:
        return len(os.listdir("/dev/fd")) - 1  # listing the directory takes one
    except OSError:
        return 3


def raise_open_file_limit() -> int:
    """Raises the limit on file descriptors as far as the system allows, and returns the new limit.

    macOS starts a process with 256 and reports an unlimited hard limit, but rejects values above `kern.maxfilesperproc`.
    """
    import resource

    hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    wanted = _MAX_OPEN_FILES if hard == resource.RLIM_INFINITY else min(hard, _MAX_OPEN_FILES)
    if is_macos():  # some versions accept a higher value and enforce the kernel's maximum anyway
        maximum = _sysctl("kern.maxfilesperproc")
        wanted = min(wanted, int(maximum) if maximum.isdecimal() else _MACOS_OPEN_MAX)
    while wanted > open_file_limit():
        try:
            resource.setrlimit(resource.RLIMIT_NOFILE, (wanted, hard))
            break
        except (OSError, ValueError):
            wanted //= 2
    return open_file_limit()


def limit_cpu_time(seconds: int) -> None:
    """Makes the kernel end this process with SIGXCPU, and without a core file, once it has used this much CPU time."""
    import resource

    for kind, wanted in ((resource.RLIMIT_CORE, 0), (resource.RLIMIT_CPU, seconds)):
        hard = resource.getrlimit(kind)[1]
        resource.setrlimit(kind, (wanted if hard == resource.RLIM_INFINITY else min(wanted, hard), hard))


def limit_memory(size_bytes: int) -> None:
    """Makes allocations fail once this process has this much private memory. Only Linux enforces such a limit."""
    import resource

    if is_linux():
        hard = resource.getrlimit(resource.RLIMIT_DATA)[1]
        resource.setrlimit(resource.RLIMIT_DATA, (size_bytes if hard == resource.RLIM_INFINITY else min(size_bytes, hard), hard))


def container_memory_bytes(root: Path = Path("/")) -> int | None:
    """The lowest memory limit of this process's control group and of those above it, or None if there is none. See cgroups(7)."""
    try:
        memberships = [line.split(":", 2) for line in (root / "proc/self/cgroup").read_text().splitlines()]
    except (OSError, ValueError):
        return None
    limits = []
    for _, controllers, group in memberships:
        if controllers == "":
            mount, name = root / "sys/fs/cgroup", "memory.max"
        elif "memory" in controllers.split(","):  # version 1
            mount, name = root / "sys/fs/cgroup/memory", "memory.limit_in_bytes"
        else:
            continue
        # A container may have its own group at the top of the mount, although `group` is the path on the host.
        for level in (Path(group.lstrip("/")), *Path(group.lstrip("/")).parents):
            with contextlib.suppress(OSError, ValueError):  # Version 2 writes "max" for no limit.
                limits.append(int((mount / level / name).read_text()))
    return min((limit for limit in limits if limit < _NO_MEMORY_LIMIT), default=None)


def usable_cpu_count() -> int:
    """The number of CPUs that this process may run on."""
    affinity = getattr(os, "sched_getaffinity", None)
    return len(affinity(0)) if affinity is not None else os.cpu_count() or 1


def process_usage() -> tuple[int, int] | None:
    """The resident memory in bytes and the number of open file descriptors of this process, or None if they cannot be read."""
    if is_linux():  # importing psutil would block the broker's event loop, and cost each broker memory
        with contextlib.suppress(OSError):
            resident_pages = int(Path("/proc/self/statm").read_text().split()[1])
            return resident_pages * os.sysconf("SC_PAGE_SIZE"), len(os.listdir("/proc/self/fd"))
    import psutil

    try:
        process = psutil.Process()
        return process.memory_info().rss, process.num_fds()
    except (psutil.Error, OSError):
        return None


def disk_io_bytes() -> tuple[int, int] | None:
    """The bytes that this process has read from and written to disks. Only Linux reports them; other systems give None."""
    try:
        counts = dict(line.split(": ") for line in Path("/proc/self/io").read_text().splitlines())
        return int(counts["read_bytes"]), int(counts["write_bytes"])
    except (OSError, KeyError, ValueError):
        return None


def adopt_orphans() -> None:
    """Makes this process the parent of each descendant that loses its own parent. Only Linux can do that: see prctl(2)."""
    if is_linux():
        import ctypes

        ctypes.CDLL(None).prctl(_PR_SET_CHILD_SUBREAPER, *map(ctypes.c_ulong, (1, 0, 0, 0)))


def can_fork_brokers() -> bool:
    """Whether a preloaded process may fork brokers, which is faster than starting each as a new program.

    On macOS, system libraries may crash in a child that was forked without `exec`. A forked broker also needs `set_command_line`.
    """
    return is_linux() and bool(_command_line_memory())


def set_command_line(command: Sequence[str]) -> None:
    """Overwrites the command line that `ps` shows for this process, truncated to the length of the original. Needs `can_fork_brokers`."""
    import ctypes

    memory = _command_line_memory()
    text = b"\0".join(map(os.fsencode, command))
    ctypes.memmove(memory.start, text[: len(memory) - 1].ljust(len(memory), b"\0"), len(memory))


def _command_line_memory() -> range:
    """The addresses from `arg_start` to `arg_end` of proc_pid_stat(5). The range is empty if the kernel does not report them."""
    try:
        fields = Path("/proc/self/stat").read_bytes().rpartition(b")")[2].split()
        return range(int(fields[45]), int(fields[46]))
    except (OSError, IndexError):
        return range(0)


# The machine.


@functools.cache
def boot_id() -> str:
    """An id that changes at every reboot, or an empty string if the system has none.

    Two processes that see the same id share a page cache. Containers on one Linux machine see the same id.
    """
    try:
        return Path("/proc/sys/kernel/random/boot_id").read_text().strip()
    except (OSError, ValueError):
        return _sysctl("kern.bootsessionuuid") or _sysctl("kern.boot_id")  # macOS, FreeBSD


@functools.cache
def mount_id(device: int) -> str:
    """Returns an id that changes whenever the file system with this `st_dev` is mounted again, or an empty string if it has none.

    A file system that crashes, or whose disk is detached, loses its page cache without a reboot. Linux creates a directory in sysfs each
    time it mounts ext4, XFS or F2FS from a device, and does not reuse its inode. The kernel's own mount ids would differ in each container.
    """
    try:
        device_name = Path(os.readlink(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}")).name
        return "".join(f" mount {entry.stat().st_ino}" for entry in sorted(Path("/sys/fs").glob(f"*/{device_name}")))
    except OSError:
        return ""


def _sysctl(name: str) -> str:
    import shutil
    import subprocess

    program = shutil.which("sysctl") or "/usr/sbin/sysctl"  # the PATH of cron and of some IDEs lacks /usr/sbin
    try:
        done = subprocess.run([program, "-n", name], capture_output=True, text=True, timeout=_SYSCTL_TIMEOUT_S, check=False)
    except (OSError, subprocess.SubprocessError):
        return ""
    return done.stdout.strip() if done.returncode == 0 else ""


def cpu_model() -> str:
    """The name of the processor, or an empty string if the system does not report one."""
    try:
        lines = Path("/proc/cpuinfo").read_text().splitlines()
    except OSError:
        return _sysctl("machdep.cpu.brand_string")
    return next((line.partition(":")[2].strip() for line in lines if line.startswith("model name")), "")


# Ports.


@functools.cache
def ephemeral_ports() -> range:
    """The ports that the system assigns to outgoing connections. Outside Linux this is a range that includes every system's default."""
    try:
        first, last = map(int, Path("/proc/sys/net/ipv4/ip_local_port_range").read_text().split())
    except (OSError, ValueError):
        return range(32_768, 65_536)
    return range(first, last + 1)


def address_to_bind(host: str, port: int) -> tuple[socket.AddressFamily, tuple[Any, ...]]:
    """Resolves the host of a listener, which is empty for all addresses. Raises `socket.gaierror`.

    It prefers IPv4, as Java does. macOS lists the IPv6 address first, for `localhost` and for an empty host.
    """
    import socket

    found = socket.getaddrinfo(host or None, port, type=socket.SOCK_STREAM, flags=socket.AI_PASSIVE)
    family, _, _, _, address = next((each for each in found if each[0] == socket.AF_INET), found[0])
    return family, address


def rejects_overlapping_binds() -> bool:
    """Whether a bind to 127.0.0.1 with SO_REUSEADDR fails while another socket listens on that port on all addresses."""
    return is_linux()
