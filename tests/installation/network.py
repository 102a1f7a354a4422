"""Several hosts on one machine: network namespaces on a bridge that has no connection to the machine's own network."""

from __future__ import annotations

import contextlib
import os
import re
import secrets
import shutil
import signal
import subprocess
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path

from raftkafka.cluster.waiting import wait_until
from tests.installation.sources import clean_environment, run

CLIENT = "client"
"""The host that has the bridge and runs the tools."""
TOPIC = "orders"
WAIT_S = 120


def why_unavailable() -> str | None:
    """Tries each privileged operation that `Network` needs, and returns the error if one fails."""
    if sys.platform != "linux" or shutil.which("ip") is None:
        return "this needs Linux and the ip command of iproute2"
    name = f"raftkafka-{secrets.token_hex(4)}"
    operations = "ip link add name br0 type bridge && ip link add name one type veth peer name two && mount --bind /etc/hosts /etc/hosts"
    try:
        for command in (["add", name], ["exec", name, "sh", "-c", operations]):
            done = subprocess.run(["ip", "netns", *command], capture_output=True, text=True)
            if done.returncode:
                return done.stderr.strip() or "ip failed"
        return None
    finally:
        subprocess.run(["ip", "netns", "delete", name], capture_output=True)


class Network(contextlib.ExitStack):
    """Hosts in 10.0.0.0/24 that resolve each other's names. Closing the network kills its processes and deletes its namespaces."""

    def __init__(self, directory: Path) -> None:
        super().__init__()
        self._directory = directory
        self._prefix = f"raftkafka-{secrets.token_hex(4)}-"
        self._addresses: dict[str, str] = {}

    def __enter__(self) -> Network:
        self._add_namespace(CLIENT)
        self._ip(CLIENT, "link add name eth0 up type bridge")
        self.set_address(CLIENT, "10.0.0.100")
        return self

    def add_host(self, host: str, address: str) -> None:
        self._add_namespace(host)
        self._ip(CLIENT, f"link add name {host} master eth0 up type veth peer name eth0 netns {self._prefix}{host}")
        self._ip(host, "link set dev eth0 up")
        self.set_address(host, address)

    def set_address(self, host: str, address: str) -> None:
        self._ip(host, "address flush dev eth0")
        self._ip(host, f"address add {address}/24 dev eth0")
        self._addresses[host] = address
        lines = ["127.0.0.1 localhost", *(f"{each} {name}" for name, each in self._addresses.items())]
        (self._directory / "hosts").write_text("\n".join(lines) + "\n")

    def set_connected(self, host: str, *, connected: bool) -> None:
        """Detaches the host from the bridge or attaches it again. Its packets are dropped silently in between."""
        self._ip(CLIENT, f"link set dev {host} {'master eth0' if connected else 'nomaster'}")

    def on(self, host: str, *command: str | Path) -> list[str | Path]:
        """Returns a command line that runs `command` on the host. `ip netns exec` keeps the mount private to that command."""
        script = 'mount --bind "$0" /etc/hosts && exec "$@"'
        return ["ip", "netns", "exec", self._prefix + host, "sh", "-c", script, self._directory / "hosts", *command]

    def start(self, host: str, command: Sequence[str | Path], env: Mapping[str, str]) -> subprocess.Popen[bytes]:
        """Starts a process on the host. Its output is captured by pytest."""
        process = subprocess.Popen(
            self.on(host, *command), cwd=self._directory / host, env=clean_environment() | dict(env), start_new_session=True
        )
        self.callback(_kill, process)
        return process

    def _add_namespace(self, host: str) -> None:
        (self._directory / host).mkdir()
        run("ip", "netns", "add", self._prefix + host, cwd=self._directory)
        self.callback(run, "ip", "netns", "delete", self._prefix + host, cwd=self._directory)
        self._ip(host, "link set dev lo up")

    def _ip(self, host: str, arguments: str) -> None:
        run("ip", "-netns", self._prefix + host, *arguments.split(), cwd=self._directory)


def _kill(process: subprocess.Popen[bytes]) -> None:
    if process.poll() is None:
        os.killpg(process.pid, signal.SIGKILL)
        process.wait()


class Client:
    """Uses one topic with three replicas through the command-line tools, from the client host."""

    def __init__(self, network: Network, bootstrap: str) -> None:
        self._network = network
        self.bootstrap = bootstrap

    def create_topic(self) -> None:
        create = ("--create", "--if-not-exists", "--topic", TOPIC)
        wait_until(lambda: self._tool("topics", *create).returncode == 0 or None, timeout_s=WAIT_S, what="three brokers")
        self.wait_for_isr({1, 2, 3})

    def wait_for_isr(self, expected: set[int]) -> int:
        """Waits until the ISR has exactly these brokers, and returns the leader."""

        def leader() -> int | None:
            found = re.search(r"Leader: (\d+).*Isr: ([\d,]+)", self._tool("topics", "--describe", "--topic", TOPIC).stdout)
            return int(found[1]) if found and set(map(int, found[2].split(","))) == expected else None

        return wait_until(leader, timeout_s=WAIT_S, what=f"the ISR {expected}")

    def produce(self, value: str) -> None:
        done = self._tool("console-producer", "--topic", TOPIC, "--command-property", f"retries={2**31 - 1}", stdin=f"{value}\n")
        assert done.returncode == 0, done.stderr

    def consume(self, count: int) -> list[str]:
        return self._tool(
            "console-consumer", "--topic", TOPIC, "--partition", "0", "--offset", "0", f"--max-messages={count}"
        ).stdout.split()

    def _tool(self, tool: str, *arguments: str, stdin: str = "") -> subprocess.CompletedProcess[str]:
        command = self._network.on(
            CLIENT, sys.executable, "-m", "raftkafka.cli.main", tool, "--bootstrap-server", self.bootstrap, *arguments
        )
        return subprocess.run(command, input=stdin, capture_output=True, text=True, timeout=2 * WAIT_S)
