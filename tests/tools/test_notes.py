"""Runs every command of the command walkthrough in the docs on a new node: pasted into a shell, and with Apache Kafka's tools.

To update the page, run `python -m tests.tools.test_notes`. It prints the page and marks where the output of Apache Kafka's tools differs.
"""

from __future__ import annotations

import contextlib
import re
import shlex
import signal
import subprocess
import threading
import time
from collections.abc import Iterator
from pathlib import Path

import attrs
import psutil
import pytest
from confluent_kafka import ConsumerGroupState
from confluent_kafka.admin import AdminClient

from raftkafka.base.program import program
from raftkafka.cluster.waiting import wait_until
from raftkafka.tools.node.server_stop import running_nodes
from tests.java.apache_kafka import kafka_home, start_tool
from tests.java.tool_server import run_tool
from tests.ports import unused_ports
from tests.tools.compare import significant_lines
from tests.tools.notes_page import HOST, PageCommand, PageScript, matches, read_page

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.slow]

PAGE = Path(__file__).parents[2] / "docs" / "get-started" / "notes.md"
CLIENT_PORT, CONTROLLER_PORT = ":9092", ":19092"
TIMEOUT_S = 60
NODE_TOOLS = ("kafka-storage", "kafka-server-start", "kafka-server-stop")
"""The tools that format, start and stop the node. These are always ours, because Apache Kafka's would start an Apache Kafka node."""
FILE_OPTION = re.compile(r"-file$|^--files$")


@attrs.define(eq=False, kw_only=True)
class Terminal:
    """A working directory with the page's files and its node. It runs either our tools or Apache Kafka's."""

    directory: Path
    apaches: bool
    ports: tuple[int, int]

    @property
    def address(self) -> str:
        return f"127.0.0.1:{self.ports[0]}"

    def paste(self, script: PageScript) -> None:
        """Runs a script, and stays in the directory where it ends. Writing the tools' scripts stands in for the installation."""
        text = script.text.replace("make setup", shlex.join(program("generate", "scripts")))
        text = text.replace(CONTROLLER_PORT, f":{self.ports[1]}").replace(f"{CLIENT_PORT}\n", f":{self.ports[0]}\n")
        done = self._shell(text.replace(f"{CLIENT_PORT},", f":{self.ports[0]},") + "pwd")
        assert done.returncode == 0, done.stderr
        self.directory = Path(done.stdout.splitlines()[-1])

    def _shell(self, text: str, *, stdin: str = "") -> subprocess.CompletedProcess[str]:
        return subprocess.run(["sh", "-ec", text], cwd=self.directory, input=stdin, capture_output=True, text=True)

    def run(self, command: PageCommand) -> list[str]:
        """Runs a command and returns its output lines, with addresses and paths written as on the page."""
        arguments = self._arguments(command)
        if command.interrupted:
            stdout, stderr = self._run_and_interrupt(command, arguments)
        elif self.apaches and command.tool not in NODE_TOOLS:
            done = run_tool(command.tool, *arguments, stdin=command.stdin)
            stdout, stderr = done.stdout, done.stderr
        else:
            pasted = self._shell(command.text.replace(HOST, self.address), stdin=command.stdin)
            stdout, stderr = pasted.stdout, pasted.stderr
        assert "Traceback" not in stderr, stderr
        # The page shows the producer's prompts as part of the input, so remove them from the output.
        lines = [line.lstrip(">") for line in stdout.splitlines()] if command.tool == "kafka-console-producer" else stdout.splitlines()
        return [self._as_on_page(line) for line in (*(each for each in lines if each or not command.typed), *significant_lines(stderr))]

    def _arguments(self, command: PageCommand) -> list[str]:
        arguments = [argument.replace(HOST, self.address) for argument in command.arguments]
        for place, argument in enumerate(arguments[:-1]):
            if FILE_OPTION.search(argument):
                file = self.directory / arguments[place + 1]
                if file.exists():
                    arguments[place + 1] = str(file)
        return arguments

    def _as_on_page(self, line: str) -> str:
        return line.replace(self.address, HOST).replace(f"{self.directory}/", "")

    def _run_and_interrupt(self, command: PageCommand, arguments: list[str]) -> tuple[str, str]:
        """Waits for the output above ^C and for the consumer to join its group, if it has one. Then it sends SIGINT."""
        if self.apaches:
            process = start_tool(command.tool, *arguments)
        else:
            pasted, pipe = ["sh", "-c", f"exec {command.text.replace(HOST, self.address)}"], subprocess.PIPE
            process = subprocess.Popen(pasted, cwd=self.directory, stdin=pipe, stdout=pipe, stderr=pipe, text=True)
        lines: list[str] = []
        assert process.stdout is not None
        reader = threading.Thread(target=lines.extend, args=(process.stdout,), daemon=True)
        reader.start()
        try:
            wanted = len(command.printed)
            wait_until(lambda: len(lines) >= wanted, timeout_s=TIMEOUT_S, what=f"line {command.line_number} prints {wanted} lines: {lines}")
            group = arguments[arguments.index("--group") + 1] if "--group" in arguments else None
            if group is not None:
                wait_until(lambda: self._is_joined(group), timeout_s=TIMEOUT_S, what=f"the group {group} has a member")
            time.sleep(0.3)
            process.send_signal(signal.SIGINT)
            process.wait(timeout=TIMEOUT_S)
            reader.join(timeout=TIMEOUT_S)
            assert process.stderr is not None
            return "".join(lines), process.stderr.read()
        finally:
            process.kill()

    def _is_joined(self, group: str) -> bool:
        admin = AdminClient({"bootstrap.servers": self.address, "log_level": 0})
        described = admin.describe_consumer_groups([group])[group].result(timeout=TIMEOUT_S)
        return bool(described.state == ConsumerGroupState.STABLE)

    def nodes(self) -> list[psutil.Process]:
        """Returns the nodes that run in this terminal's directory."""
        found = []
        for node in running_nodes():
            with contextlib.suppress(psutil.Error):
                if Path((process := psutil.Process(node.pid)).cwd()) == self.directory.resolve():
                    found.append(process)
        return found

    def close(self) -> None:
        for node in self.nodes():
            node.kill()


def terminal(directory: Path, *, apaches: bool) -> Terminal:
    client_port, controller_port = unused_ports(2)
    return Terminal(directory=directory, apaches=apaches, ports=(client_port, controller_port))


@pytest.fixture(params=["ours", pytest.param("apaches", marks=pytest.mark.java)])
def at_terminal(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Terminal]:
    apaches = request.param == "apaches"
    if apaches:
        kafka_home()
    opened = terminal(tmp_path, apaches=apaches)
    try:
        yield opened
    finally:
        opened.close()


def steps_without_stop() -> list[PageCommand | PageScript]:
    """Leaves out the command that stops node 0, because other tests have a node with that id."""
    return [step for step in read_page(PAGE) if "kafka-server-stop" not in step.text]


@pytest.mark.parametrize("at_terminal", ["ours"], indirect=True)
def test_last_command_stops_the_node(at_terminal: Terminal) -> None:
    own_id = str(at_terminal.ports[0])
    steps = [attrs.evolve(step, text=re.sub(r"(broker.id=|voters=|--node-id )0", rf"\g<1>{own_id}", step.text)) for step in read_page(PAGE)]
    for step in steps:
        if isinstance(step, PageScript):
            at_terminal.paste(step)
        elif step.tool in (*NODE_TOOLS, "kafka-broker-api-versions"):
            assert len(at_terminal.nodes()) == (step.tool not in NODE_TOOLS[:2])
            at_terminal.run(step)
    wait_until(lambda: not at_terminal.nodes(), timeout_s=TIMEOUT_S, what="the node exits")


def test_every_command_of_the_page_prints_what_the_page_says(at_terminal: Terminal) -> None:
    for step in steps_without_stop():
        if isinstance(step, PageScript):
            at_terminal.paste(step)
            continue
        printed = at_terminal.run(step)
        expected = [*step.printed, *(step.printed_after_interrupt or ())]
        assert matches(expected, printed), (
            f"{PAGE.name}:{step.line_number}: {step.text}\n--- expected\n" + "\n".join(expected) + "\n--- printed\n" + "\n".join(printed)
        )


def page_with_outputs(directory: Path) -> str:
    """Returns the page with the output of Apache Kafka's tools added below each command whose output differs."""
    opened = terminal(directory, apaches=True)
    added: dict[int, list[str]] = {}
    try:
        for step in steps_without_stop():
            if isinstance(step, PageScript):
                opened.paste(step)
                continue
            printed = opened.run(step)
            expected = [*step.printed, *(step.printed_after_interrupt or ())]
            if not matches(expected, printed):
                added[step.line_number] = printed
    finally:
        opened.close()
    lines = []
    for number, line in enumerate(PAGE.read_text(encoding="utf-8").splitlines(), start=1):
        lines.append(line)
        lines += [f"!{each}" for each in added.get(number, ())]
    return "\n".join(lines)


if __name__ == "__main__":
    import tempfile

    with tempfile.TemporaryDirectory() as scratch:
        print(page_with_outputs(Path(scratch)))
