"""The emulation itself. Each check runs in a grandchild of the test, and fails on plain Linux."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

pytestmark = [pytest.mark.slow, pytest.mark.linux("the emulation runs on Linux")]

ROOT = Path(__file__).parents[2]
PRELUDE = """
import errno, fcntl, os, pathlib, resource, selectors, socket, struct, sys

def error_of(call, *arguments):
    try:
        call(*arguments)
    except Exception as error:
        return errno.errorcode.get(getattr(error, "errno", None), type(error).__name__)
"""
CHECKS = {
    "platform": """
from raftkafka.operating_system import is_macos
assert is_macos()
assert sys.platform == "linux", "other code must keep seeing Linux"
""",
    "missing names": """
assert not hasattr(os, "fdatasync") and not hasattr(os, "sched_getaffinity") and not hasattr(socket, "TCP_USER_TIMEOUT")
fcntl.fcntl(os.open(".", os.O_RDONLY), fcntl.F_FULLFSYNC)
""",
    "no /proc": """
assert not os.path.isdir("/proc/self") and not list(pathlib.Path("/proc").glob("*"))
assert error_of(pathlib.Path("/proc/cpuinfo").read_text) == error_of(os.readlink, "/proc/self/fd/1") == "ENOENT"
import psutil
assert psutil.Process().cmdline() and error_of(psutil.net_connections) == "AccessDenied"
""",
    "case": """
os.mkdir("orders")
pathlib.Path("orders/Log").write_text("records")
assert pathlib.Path("ORDERS/log").read_text() == "records" and error_of(os.mkdir, "Orders") == "EEXIST"
os.rename("orders", "Orders")
assert os.listdir() == ["Orders"]
""",
    "one loopback address": """
assert error_of(socket.socket().bind, ("127.1.0.2", 0)) == "EADDRNOTAVAIL"
""",
    "reset before accept": """
listener = socket.create_server(("127.0.0.1", 0))
addresses = []
for _ in range(2):
    with socket.create_connection(listener.getsockname()) as client:
        client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    accepted, address = listener.accept()
    addresses.append(address)
    assert error_of(accepted.setsockopt, socket.IPPROTO_TCP, socket.TCP_NODELAY, 1) == "EINVAL"
assert addresses[0] is None and addresses[1] is not None
""",
    "reset connection": """
listener = socket.create_server(("127.0.0.1", 0))
client = socket.create_connection(listener.getsockname())
with listener.accept()[0] as accepted:
    accepted.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
assert error_of(client.recv, 1) == "ECONNRESET"
assert error_of(client.getpeername) == error_of(client.setsockopt, socket.IPPROTO_TCP, socket.TCP_NODELAY, 1) == "EINVAL"
assert [error_of(client.send, b"x") for _ in range(2)] == ["EPROTOTYPE", "EPIPE"]
assert error_of(socket.socket().getpeername) == "ENOTCONN"
""",
    "shutdown after the peer": """
ours, theirs = socket.socketpair()
theirs.shutdown(socket.SHUT_WR)
assert error_of(ours.shutdown, socket.SHUT_RD) == "ENOTCONN"
""",
    "accept inherits O_NONBLOCK": """
listener = socket.create_server(("127.0.0.1", 0))
client = socket.create_connection(listener.getsockname())
listener.setblocking(False)
with selectors.DefaultSelector() as selector:
    selector.register(listener, selectors.EVENT_READ)
    selector.select()
accepted, _ = listener.accept()
assert not os.get_blocking(accepted.fileno())
""",
    "no buffers": """
ours, theirs = socket.socketpair()
assert error_of(ours.sendmsg, []) == "EMSGSIZE" and ours.sendmsg([b""]) == 0
assert error_of(os.pwritev, os.open("file", os.O_RDWR | os.O_CREAT), [], 0) == "EINVAL"
from raftkafka.server.disk import PosixDisk
PosixDisk(".").open("file").append([])
""",
    "kqueue": """
ours, theirs = socket.socketpair()
theirs.send(b"x")
selector = selectors.DefaultSelector()
selector.register(ours, selectors.EVENT_READ | selectors.EVENT_WRITE)
assert [events for _, events in selector.select()] == [selectors.EVENT_READ, selectors.EVENT_WRITE]
""",
    "open files": """
assert resource.getrlimit(resource.RLIMIT_NOFILE) == (256, resource.RLIM_INFINITY)
assert error_of(resource.setrlimit, resource.RLIMIT_NOFILE, (resource.RLIM_INFINITY,) * 2) == "ValueError"
assert error_of(lambda: [os.dup(1) for _ in range(256)]) == "EMFILE"
""",
    "fork": """
assert error_of(exec, "os.fork() or os._exit(0)", {"os": os, "__name__": "raftkafka.example"}) == "RuntimeError"
""",
    "sysctl": """
from raftkafka.operating_system import boot_id, cpu_model
assert boot_id() and cpu_model() == "Emulated Mac"
""",
}


@pytest.mark.parametrize("check", CHECKS)
def test_behaviour_of_macos_reaches_a_child_process(check: str, tmp_path: Path) -> None:
    shell = ["sh", "-c", 'cd "$0" && "$@"; exit $?', str(tmp_path), sys.executable, "-c", PRELUDE + CHECKS[check]]
    result = subprocess.run([sys.executable, "-m", "tests.macos", *shell], cwd=ROOT, capture_output=True, text=True, timeout=60)
    assert result.returncode == 0, result.stderr
