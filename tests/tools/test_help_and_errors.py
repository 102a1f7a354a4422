"""Tests that apply to every tool: the help starts with an example, and failures give a short message and Apache Kafka's exit code."""

from __future__ import annotations

import shlex
import subprocess
import sys
from pathlib import Path

import pytest

from raftkafka.tools.registry import TOOLS
from raftkafka.tools.run import run_program, run_tool
from tests.ports import unused_ports
from tests.tools.compare import run_ours

pytestmark = pytest.mark.essential

HELP_EXITS_0 = frozenset({"features", "metadata-quorum", "server-start", "storage"})
"""The tools that exit with 0 after --help. As in Apache Kafka, all others exit with 1."""
WITHOUT_CLUSTER = frozenset({"dump-log", "server-start", "server-stop", "storage"})

SIMPLE_COMMANDS = {
    "acls": "--list",
    "broker-api-versions": "",
    "cluster": "cluster-id",
    "configs": "--describe --topic x",
    "console-consumer": "--topic x --timeout-ms 700",
    "console-producer": "--topic x",
    "console-share-consumer": "--topic x --timeout-ms 700",
    "consumer-groups": "--list --timeout 300",
    "consumer-perf-test": "--topic x --num-records 1 --timeout 700",
    "delete-records": "--offset-json-file {offsets}",
    "e2e-latency": "--topic x --num-records 1 --producer-acks 1 --record-size 1",
    "features": "describe",
    "get-offsets": "",
    "groups": "--list",
    "leader-election": "--all-topic-partitions --election-type preferred",
    "log-dirs": "--describe",
    "metadata-quorum": "describe --status",
    "producer-perf-test": "--topic x --num-records 1 --record-size 1 --throughput -1",
    "reassign-partitions": "--list",
    "share-consumer-perf-test": "--topic x --num-records 1 --timeout 700",
    "share-groups": "--list --timeout 300",
    "topics": "--list",
    "transactions": "list",
}
"""The arguments of a simple command for each tool that connects to a cluster."""
BY_LIBRDKAFKA = frozenset(
    {
        "console-consumer",
        "console-producer",
        "console-share-consumer",
        "consumer-perf-test",
        "e2e-latency",
        "producer-perf-test",
        "share-consumer-perf-test",
    }
)
"""The tools that use librdkafka, which has its own timeouts."""


def test_every_tool_is_covered() -> None:
    assert set(SIMPLE_COMMANDS) | WITHOUT_CLUSTER == set(TOOLS)


@pytest.mark.parametrize("subcommand", TOOLS)
def test_help_starts_with_an_example(subcommand: str, capsys: pytest.CaptureFixture[str]) -> None:
    assert run_tool(subcommand, ["--help"]) == (0 if subcommand in HELP_EXITS_0 else 1)
    output = capsys.readouterr()
    first, second, *_ = (output.out + output.err).splitlines()
    assert first in ("Example:", "Examples:")
    assert TOOLS[subcommand].script + ".sh" in second


@pytest.mark.parametrize("subcommand", TOOLS)
def test_unknown_option_gives_a_short_error(subcommand: str, capsys: pytest.CaptureFixture[str]) -> None:
    assert run_tool(subcommand, ["--no-such-option"]) == 1
    output = capsys.readouterr()
    assert output.out == ""
    sentence, *hint = output.err.splitlines()
    assert "no-such-option" in sentence or sentence.startswith("USAGE: ")
    assert not hint or hint == [f"Try {TOOLS[subcommand].script}.sh --help."]


@pytest.mark.slow
@pytest.mark.parametrize("subcommand", sorted(set(SIMPLE_COMMANDS) - BY_LIBRDKAFKA))
def test_unreachable_broker_gives_a_short_error(subcommand: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    (port,) = unused_ports(1)
    code = run_tool(subcommand, _simple_command(subcommand, f"127.0.0.1:{port}", tmp_path))
    output = capsys.readouterr()
    assert f"No broker is reachable: cannot connect to 127.0.0.1:{port}." in output.out + output.err
    assert code == _exit_code_of_failure(subcommand)


@pytest.mark.parametrize("subcommand", sorted(set(SIMPLE_COMMANDS) - BY_LIBRDKAFKA))
def test_unknown_host_fails_immediately(subcommand: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    run_tool(subcommand, _simple_command(subcommand, "no-such-host.invalid:9092", tmp_path))
    output = capsys.readouterr()
    assert "the host name no-such-host.invalid cannot be resolved" in output.out + output.err


@pytest.mark.slow
@pytest.mark.parametrize("subcommand", sorted(BY_LIBRDKAFKA - {"e2e-latency"}))  # It waits a minute, like Apache Kafka's tool.
def test_unreachable_broker_causes_no_traceback_in_librdkafka_tools(subcommand: str, tmp_path: Path) -> None:
    (port,) = unused_ports(1)
    try:
        done = run_ours(TOOLS[subcommand].script, *_simple_command(subcommand, f"127.0.0.1:{port}", tmp_path), stdin="a\n")
    except subprocess.TimeoutExpired as error:
        pytest.fail(f"{subcommand} did not end: {error.stdout!r} {error.stderr!r}")
    assert "Traceback" not in done.stdout + done.stderr


@pytest.mark.parametrize("subcommand", sorted(set(SIMPLE_COMMANDS) - BY_LIBRDKAFKA))
@pytest.mark.parametrize("address", ["localhost", "localhost:99999"])
def test_invalid_address_gives_a_short_error(subcommand: str, address: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    code = run_tool(subcommand, _simple_command(subcommand, address, tmp_path))
    output = capsys.readouterr()
    assert address in output.err + output.out or "host1:9091" in output.err
    assert code == _exit_code_of_failure(subcommand)


@pytest.mark.parametrize("subcommand", sorted(SIMPLE_COMMANDS))
def test_missing_config_file_is_named_in_the_error(subcommand: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    arguments = _simple_command(subcommand, "127.0.0.1:1", tmp_path)
    (tmp_path / "client.properties").unlink()
    assert run_tool(subcommand, arguments) == _exit_code_of_failure(subcommand)
    output = capsys.readouterr()
    assert "client.properties" in output.err + output.out


@pytest.mark.linux("it writes to /dev/full")
def test_unwritable_stdout_gives_a_short_error() -> None:
    command = [sys.executable, "-m", "raftkafka.cli.main", "storage", "version-mapping"]
    with Path("/dev/full").open("w") as full:
        done = subprocess.run(command, stdout=full, stderr=subprocess.PIPE, text=True)
    assert (done.returncode, done.stderr) == (1, "The output cannot be written: no space left on device\n")


@pytest.mark.slow
def test_closed_pipe_is_not_an_error() -> None:
    command = f"{sys.executable} -m raftkafka.cli.main features --help | head -1"
    done = subprocess.run(["bash", "-o", "pipefail", "-c", command], capture_output=True, text=True)
    assert (done.returncode, done.stdout, done.stderr) == (0, "Example:\n", "")


def test_unexpected_exception_gives_a_short_error(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> None:
    def broken(_: object) -> int:
        raise KeyError("x")

    monkeypatch.setattr("raftkafka.tools.topics.command.main", broken)
    assert run_program("topics", []) == 1
    assert capsys.readouterr().err == "Bug in kafka-topics: KeyError: 'x'. Set RAFTKAFKA_TRACEBACK=1 for a traceback.\n"
    with pytest.raises(KeyError):
        run_tool("topics", [])


def test_interrupt_exits_with_130(monkeypatch: pytest.MonkeyPatch) -> None:
    def interrupted(_: object) -> int:
        raise KeyboardInterrupt

    monkeypatch.setattr("raftkafka.tools.topics.command.main", interrupted)
    assert run_tool("topics", []) == 130


def test_incomplete_sasl_config_does_not_fall_back_to_plaintext(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    path = tmp_path / "client.properties"
    path.write_text("security.protocol=SASL_SSL\n")
    assert run_tool("get-offsets", ["--bootstrap-server", "127.0.0.1:1", "--command-config", str(path)]) == 1
    assert "sasl.jaas.config: it needs username" in capsys.readouterr().err


def _exit_code_of_failure(subcommand: str) -> int:
    """Returns the exit code of a failed command. Apache Kafka's group tools exit with 0 on any failure after option parsing."""
    return 0 if subcommand in ("consumer-groups", "share-groups") else 1


def _simple_command(subcommand: str, address: str, directory: Path) -> list[str]:
    """Returns the arguments of a simple command with short timeouts."""
    settings = directory / "client.properties"
    settings.write_text("default.api.timeout.ms=300\nrequest.timeout.ms=300\ndelivery.timeout.ms=700\nmax.block.ms=700\n")
    offsets = directory / "offsets.json"
    offsets.write_text('{"partitions": [{"topic": "x", "partition": 0, "offset": 1}]}')
    own = shlex.split(SIMPLE_COMMANDS[subcommand].format(offsets=offsets))
    where = ["--bootstrap-server", address, "--command-config", str(settings)]
    return [*own, *where] if subcommand == "cluster" else [*where, *own]
