"""Runs Apache Kafka's tools in one long-lived JVM, so that a call takes about 0.2 s instead of the 2 to 4 s of a JVM start.

    run_tool("kafka-topics", "--bootstrap-server", ..., "--list")     like `apache_kafka.run_tool`

Use it only for tools that exit on their own. Use `apache_kafka.start_tool` for a tool that the test must interrupt.
"""

from __future__ import annotations

import atexit
import json
import subprocess
from pathlib import Path

import attrs

from raftkafka.cluster import apache_kafka
from raftkafka.cluster.apache_kafka import TOOL_TIMEOUT_S, TOOLS, ToolResult
from tests.java.apache_kafka import kafka_home
from tests.java.stored_output import Transcript

_SOURCE = Path(__file__).with_name("ToolServer.java")
_FLAGS = ("-Xms64m", "-Xmx512m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Xshare:auto")


@attrs.define(eq=False)
class ToolServer:
    """The JVM process, which reads requests from stdin and writes responses to stdout."""

    process: subprocess.Popen[str]
    open_clients: int = 0

    def run(self, tool: str, *arguments: str, stdin: str = "", timeout_s: float = TOOL_TIMEOUT_S) -> ToolResult:
        """Runs a tool to completion. On timeout, raises `TimeoutError` with the output so far."""
        assert self.process.stdin is not None and self.process.stdout is not None
        request = {"class": TOOLS[tool], "arguments": list(arguments), "stdin": stdin, "timeout_s": int(timeout_s)}
        self.process.stdin.write(json.dumps(request) + "\n")
        self.process.stdin.flush()
        line = self.process.stdout.readline()
        if not line:
            # The tool terminated the shared JVM, as argparse4j does on a usage error. Run it again in its own JVM.
            self.process.wait()
            return apache_kafka.run_tool(tool, *arguments, stdin=stdin, timeout_s=timeout_s)
        answer = json.loads(line)
        self.open_clients = answer["open_clients"]
        if answer["exit_code"] < 0:
            raise TimeoutError(f"{tool} {' '.join(arguments)} did not end within {timeout_s} s: {answer['stdout']}{answer['stderr']}")
        return ToolResult(exit_code=answer["exit_code"], stdout=answer["stdout"], stderr=answer["stderr"])


_server: ToolServer | None = None
transcript: Transcript | None = None
"""The stored output of the current test, if it is marked `stored_output`."""


def run_tool(tool: str, *arguments: str, stdin: str = "", timeout_s: float = TOOL_TIMEOUT_S) -> ToolResult:
    """Runs a tool to completion in the shared JVM, which the first call starts, or returns its stored output."""
    global _server
    if transcript is not None and not transcript.is_recording:
        return transcript.replay(tool, arguments, stdin)
    if _server is None or _server.process.poll() is not None:
        _server = ToolServer(_start())
        atexit.register(_server.process.kill)
    result = _server.run(tool, *arguments, stdin=stdin, timeout_s=timeout_s)
    if transcript is not None:
        transcript.record(tool, arguments, stdin, result)
    return result


def end_open_clients() -> None:
    """Ends the JVM if tools have left a client open, which could reach a later cluster on the same ports. The next call starts another.

    Call it only between test modules: the console producer's client may still be sending its records when the tool returns.
    """
    if _server is not None and _server.open_clients:
        _server.process.kill()
        _server.process.wait()


def _start() -> subprocess.Popen[str]:
    home = kafka_home()
    logging = f"-Dlog4j2.configurationFile={home / 'log4j2.properties'}"
    command = ["java", *_FLAGS, logging, "-cp", f"{home / 'lib'}/*", str(_SOURCE)]
    return subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
