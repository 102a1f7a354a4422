"""`raftkafka chaos --run` on real processes."""

from __future__ import annotations

import contextlib
import json
import os
import re
import shlex
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import psutil
import pytest
from click.testing import CliRunner

from raftkafka.cli.commands import commands
from raftkafka.cluster.apache_kafka import java_command
from raftkafka.cluster.waiting import wait_until
from tests.installation.network import CLIENT, Network, why_unavailable
from tests.jepsen_like.application.test_process import has_exited
from tests.jepsen_like.chaos.test_runs import TIMEOUT_S, chaos, command, environment, nodes_of, report_folder

pytestmark = pytest.mark.slow

ROOT = Path(__file__).parents[3]
ONE_NODE = ("--nodes", "1")


def example(name: str) -> str:
    return shlex.join([sys.executable, str(ROOT / "examples" / "orders" / name)])


@contextlib.contextmanager
def running(directory: Path, *arguments: str, until: str) -> Iterator[subprocess.Popen[str]]:
    """Starts a run, and enters the block once the run has printed a text."""
    with subprocess.Popen(command(directory, *arguments), stdout=subprocess.PIPE, text=True, env=environment(directory)) as run:
        try:
            assert run.stdout is not None
            assert any(until in line for line in run.stdout)
            yield run
        finally:
            run.kill()


def report_of(directory: Path) -> dict[str, Any]:
    report: dict[str, Any] = json.loads((report_folder(directory) / "report.json").read_text())
    return report


def errors_of(report: dict[str, Any]) -> dict[tuple[str | None, str], dict[str, Any]]:
    return {(each["client_id"], each["kind"]): each for each in report["findings"] if each["severity"] == "error"}


@pytest.mark.cluster
@pytest.mark.essential
def test_example_service_is_reported_for_its_three_mistakes(tmp_path: Path) -> None:
    done = chaos(tmp_path, "--run", example("service.py"), "--time", "8")
    assert done.returncode == 1, done.stdout + done.stderr
    errors = errors_of(report_of(tmp_path))
    assert set(errors) - {("checkout", "reordered-by-retry")} == {
        ("checkout", "acknowledged-records-lost"),
        ("checkout", "duplicated-by-retry"),
        ("billing", "commit-skips-records"),
    }
    lost, duplicated = errors["checkout", "acknowledged-records-lost"], errors["checkout", "duplicated-by-retry"]
    assert (lost["causes"][0]["fault"]["kind"], lost["advice"]["java"]) == ("kill-with-lag", "acks=all")
    assert duplicated["causes"][0]["fault"]["kind"] == "drop-response"
    assert "enable.idempotence=true" in duplicated["advice"]["librdkafka"]
    assert (nodes_of(tmp_path), list((tmp_path / "data").iterdir())) == ([], [])


@pytest.mark.cluster
@pytest.mark.long
def test_corrected_service_passes(tmp_path: Path) -> None:
    done = chaos(tmp_path, "--run", example("service_fixed.py"), "--verify", example("verify.py"), "--time", "12", "--seed", "2")
    assert done.returncode == 0, done.stdout + done.stderr
    clients = report_of(tmp_path)["clients"]
    assert list(clients) == ["billing", "checkout"], "the client of --verify is not part of the application"
    assert clients["checkout"]["totals"]["retries recognized by the broker"] > 0
    assert max(each["without_leader_s"] for each in clients["checkout"]["stalls"]) > 0
    report = report_of(tmp_path)
    assert all(fault["recovery_s"] is not None for fault in report["faults"] if fault["kind"].startswith("kill"))
    assert any("leadership/offline-topic" in text for text in report["not_tested"]), "--time has ended the round early"


@pytest.mark.cluster
@pytest.mark.sweep
def test_corrected_service_passes_the_whole_round_of_leadership_faults(tmp_path: Path) -> None:
    done = chaos(tmp_path, "--run", example("service_fixed.py"), "--verify", example("verify.py"))
    assert done.returncode == 0, done.stdout + done.stderr
    recovered = {fault["kind"] for fault in report_of(tmp_path)["faults"] if fault["recovery_s"] is not None}
    assert recovered >= {"flap-leader", "rolling-restart", "reassign", "kill", "pause", "isolate", "offline-partition", "offline-topic"}
    assert recovered >= {"kill-undetected", "stale-metadata", "incomplete-metadata", "change-port"}


@pytest.mark.cluster
@pytest.mark.long
@pytest.mark.java
def test_apache_console_clients_are_judged_by_their_settings(tmp_path: Path) -> None:
    def tool(name: str, *settings: str, options: str = "") -> str:
        properties = " ".join(f"--command-property {each}" for each in settings)
        return f'{shlex.join(java_command(name))} --bootstrap-server "$KAFKA_BOOTSTRAP_SERVERS" --topic t {properties} {options}'

    def lines(prefix: str) -> str:
        return f"(i=0; while echo {prefix}$i; do i=$((i + 1)); sleep 0.1; done)"

    # Nothing is produced or fetched before the careless producer runs, so the first faults are aimed at it.
    output = tmp_path / "consumed"
    consumed = shlex.quote(str(output))
    # The producer changes its partition after batch.size bytes. The test stops after one crash, which must hit the present partition.
    careless = tool("kafka-console-producer", "client.id=careless", "acks=1", "enable.idempotence=false", options="--batch-size 1000000")
    # Without a group, the consumer would not commit, and the run would wait a minute for its first commit.
    consumer = tool("kafka-console-consumer", "allow.auto.create.topics=false", options="--from-beginning --group readers")
    script = f"""
        {lines("a")} | {careless} &
        {consumer} > {consumed} &
        (until [ -s {consumed} ]; do sleep 0.1; done; {lines("b")}) | {tool("kafka-console-producer")} &
        wait
    """
    with running(tmp_path, "--run", script, "--time", "600", until="kill-with-lag: over") as run:
        wait_until(lambda: output.exists() and "b" in output.read_text(), timeout_s=TIMEOUT_S, what="the second producer")
        run.send_signal(signal.SIGINT)
        printed, _ = run.communicate(timeout=TIMEOUT_S)
    assert run.returncode == 1, printed
    report = report_of(tmp_path)
    assert set(errors_of(report)) == {("careless", "acknowledged-records-lost"), ("careless", "duplicated-by-retry")}, printed
    assert report["clients"]["console-producer"]["settings"]["idempotence"] == ["on"]
    assert report["clients"]["console-consumer"]["settings"]["group protocol"] == ["classic"]


@pytest.mark.cluster
@pytest.mark.parametrize(
    ("arguments", "exit_code", "text"),
    [
        (["--run", "true"], 3, "UNKNOWN. No client produced or fetched.*must stay in the foreground"),
        (["--run", "echo no database; exit 5"], 3, "(?s)UNKNOWN. Before any fault.* code 5.*The end of application.log:\\s+no database"),
        (["--run", "true", "--verify", "exit 4", "--verbose"], 3, "(?i)verify.*was not completed"),
        (["--run", "echo bind: Address already in use; exit 1"], 3, "UNKNOWN.*A port is in use.*--env"),
        (["--setup", 'echo made > "$RAFTKAFKA_SCRATCH/f"', "--run", 'cat "$RAFTKAFKA_SCRATCH/f"; exit 5'], 3, "application.log:\\s+made"),
        (["--setup", "exit 6", "--run", "true"], 3, "The --setup command exited with code 6"),
        (["--run", "./no-such-program"], 2, "could not be started"),
    ],
)
def test_application_that_ends_at_once_never_passes(tmp_path: Path, arguments: list[str], exit_code: int, text: str) -> None:
    done = chaos(tmp_path, *ONE_NODE, *arguments)
    assert done.returncode == exit_code, done.stdout + done.stderr
    assert re.search(text, done.stdout + done.stderr)
    assert report_of(tmp_path)["findings"] == []
    assert 'errors="1"' in (report_folder(tmp_path) / "junit.xml").read_text()


@pytest.mark.cluster
@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGKILL])
def test_interrupted_run_leaves_no_process_and_no_data(tmp_path: Path, number: signal.Signals) -> None:
    pid_file = tmp_path / "pid"
    script = f"sleep 600 & echo $! > {shlex.quote(str(pid_file))}; wait"
    with running(tmp_path, *ONE_NODE, "--run", script, until="waiting for the application") as run:
        wait_until(lambda: pid_file.exists() and pid_file.read_text().endswith("\n"), timeout_s=TIMEOUT_S, what="the start")
        child = psutil.Process(int(pid_file.read_text()))
        run.send_signal(number)
        output, _ = run.communicate(timeout=TIMEOUT_S)
    if number == signal.SIGINT:
        assert (run.returncode, "UNKNOWN. The run was interrupted" in output) == (3, True), output
    wait_until(lambda: has_exited(child) and not nodes_of(tmp_path) and not os.listdir(tmp_path / "data"), what="the cleanup")


@pytest.mark.parametrize(
    ("arguments", "text"),
    [
        (["--verify", "true"], "--verify needs --run"),
        (["--run", " "], "--run needs a command"),
        (["--run", "true", "--workers", "2"], "--workers cannot be combined with --run"),
        (["--run", "true", "--system", "kafka"], "cannot be combined with --name or --system"),
        (["--run", "true", "--faults", "kil"], "Did you mean kill?"),
        (["--run", "true", "--set", "no.such.key=1"], "no.such.key"),
        (["--run", "true", "--allow", "duplicate-by-retry"], "Did you mean duplicated-by-retry?"),
        (["--run", "true", "--output-topic", "b"], "--output-topic needs --input-topic"),
        (["--run", "true", "--input-topic", "a", "--ordered"], "--ordered needs --output-topic or --output-command"),
        (["--run", "true", "--input-topic", "a", "--output-topic", "b", "--output-count", "0"], "from 1 to"),
        (["--run", "true", "--input-topic", "a", "--output-topic", "b", "--output-count", "c=2"], "'c' is not one of the topics"),
        (["--run", "true", "--input-topic", "a", "--output-topic", "b", "--output-count", "1", "--output-count", "2"], "two different"),
        (["--run", "true", "--input-topic", "a", "--output-command", "true", "--output-command", " "], "it is empty"),
        (["--run", "true", "--verify-while-running"], "needs --verify"),
        (["--run", "true", "--input-topic", "a", "--outage", "5", "--no-crash"], "--outage ends in a crash"),
        (["--run", "true", "--input-topic", "a", "--outage", "5", "--faults", "kill"], "cannot be combined with --faults"),
        (["--run", "true", "--input-topic", "a b"], "--input-topic: Topic name is invalid"),
        (["--run", "true", "--input-topic", "a", "--output-topic", "a"], "must differ"),
        (["--run", "true", "--input-topic", "a", "--input-template", "{}"], "must contain {id}"),
        (["--run", "true", "--advertise", "0.0.0.0"], "clients cannot connect to 0.0.0.0"),
        (["--run", "true", "--faults", "kill-instance i2"], "there is no such instance"),
        (["--run", "true", "--shard", "3/2"], "An example is 2/4"),
        (["--run", "true", "--budget", "3 weeks"], "no positive duration"),
        (["--run", "true", "--skip", ""], "one is empty"),
        (["--run", "true", "--allow", "input-lost@"], "after the @"),
        (["--run", "true", "--jobs", "2", "--port", "9092"], "each job needs its own ports"),
        (["--run", "true", "--jobs", "2", "--faults", "kill"], "need trials"),
        (["--run", "docker run x", "--jobs", "2", "--container", "x"], "must contain {job}"),
        (["--faults", "kill-instance"], "works only with `raftkafka chaos --run`"),
    ],
)
def test_invalid_options_exit_2_and_leave_no_report(tmp_path: Path, arguments: list[str], text: str) -> None:
    result = CliRunner().invoke(commands, ["chaos", "--output", str(tmp_path), *arguments])
    assert (result.exit_code, text in result.output, os.listdir(tmp_path)) == (2, True, []), result.output


@pytest.mark.cluster
@pytest.mark.long
def test_application_in_another_network_namespace_is_checked_from_a_file_and_replayed(tmp_path: Path) -> None:
    if reason := why_unavailable():
        pytest.skip(f"network namespaces cannot be created: {reason}")
    (tmp_path / "orders.jsonl").write_text("".join(f'{{"id": "order-{number}"}}\n' for number in range(300)))
    (tmp_path / "first.plan").write_text("500 ms +1000 kill leader\n")
    with Network(tmp_path) as network:
        network.add_host("container", "10.0.0.2")
        copier = shlex.join(
            map(
                str,
                network.on("container", "env", "FIXED=1", sys.executable, ROOT / "tests/jepsen_like/buggy_services/missing-flush/app.py"),
            )
        )
        (tmp_path / "chaos.toml").write_text(
            f"run = {json.dumps(copier)}\nadvertise = '10.0.0.100'\nport = 9192\n"
            "[input]\ntopic = 'orders'\nfile = 'orders.jsonl'\n[output]\ntopic = 'invoices'\n"
        )
        plan, faults = tmp_path / "first.plan", []
        for name in ("first", "replay"):
            folder = tmp_path / name
            folder.mkdir()
            run = network.on(CLIENT, *command(folder, "--config", str(tmp_path / "chaos.toml"), "--plan", str(plan)))
            done = subprocess.run(run, capture_output=True, text=True, timeout=TIMEOUT_S, env=environment(folder), check=False)
            assert done.returncode == 0, done.stdout + done.stderr
            assert "KAFKA_BOOTSTRAP_SERVERS=10.0.0.100:9192,10.0.0.100:9193,10.0.0.100:9194" in done.stdout
            assert "300 input records: 0 missing" in " ".join(report_of(folder)["tested"])
            plan = report_folder(folder) / "faults.plan"
            faults.append(plan.read_text().splitlines()[-1].split(maxsplit=3)[-1])
    assert faults[0] == faults[1] != "kill leader"


@pytest.mark.cluster
def test_several_seeds_are_summarized_with_the_worst_result(tmp_path: Path) -> None:
    marker = shlex.quote(str(tmp_path / "ran"))
    (tmp_path / "job.py").write_text(
        "import os, confluent_kafka\n"
        "producer = confluent_kafka.Producer({'bootstrap.servers': os.environ['KAFKA_BOOTSTRAP_SERVERS']})\n"
        "producer.produce('t', 'a')\n"
        "producer.flush()\n"
    )
    job = shlex.join([sys.executable, str(tmp_path / "job.py")])
    done = chaos(tmp_path, *ONE_NODE, "--run", job, "--verify", f"mkdir {marker}", "--seed", "4", "--seeds", "2")
    assert done.returncode == 1, done.stdout + done.stderr
    summary = r"\n4 +unknown .*\n5 +failed .* verify-failed\n\nFAILED. Of 2 seeds: 1 failed, 1 unknown"
    assert re.search(summary, done.stdout), done.stdout


def test_make_passes_the_commands_on_unchanged(tmp_path: Path) -> None:
    python = tmp_path / "python"
    python.write_text('#!/bin/sh\nprintf "%s\\n" "$@"\n')
    python.chmod(0o755)
    text = """echo "$KAFKA_BOOTSTRAP_SERVERS" $(date +%s), 'a  b' | cat # c"""
    make = ["make", "-o", ".venv/.dev", "chaos", f"PY={python}", f"RUN={text}", f"VERIFY={text}"]
    words = subprocess.run(make, cwd=ROOT, env={"PATH": os.environ["PATH"]}, capture_output=True, text=True, check=True).stdout.splitlines()
    assert [words[words.index(option) + 1] for option in ("--run", "--verify")] == [text, text]


TRANSACTIONAL_PRODUCER = """
import os, time, confluent_kafka
settings = {"transactional.id": f"sink-{os.getpid()}", "transaction.timeout.ms": 600_000}
producer = confluent_kafka.Producer({"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"], **settings})
producer.init_transactions()
while True:
    producer.begin_transaction()
    producer.produce("t", str(time.time()))
    producer.commit_transaction()
    time.sleep(0.1)
"""


@pytest.mark.cluster
@pytest.mark.long
def test_transaction_of_a_killed_instance_stays_open(tmp_path: Path) -> None:
    """The application may still commit it, as Flink does when it recovers."""
    plan = tmp_path / "plan"
    plan.write_text("0 ms +300 kill-instance i1 at=transaction\n")
    done = chaos(tmp_path, *ONE_NODE, "--run", shlex.join([sys.executable, "-c", TRANSACTIONAL_PRODUCER]), "--plan", str(plan))
    report = report_of(tmp_path)
    assert [fault["kind"] for fault in report["faults"]] == ["kill-instance"], done.stdout
    assert "An aborted transaction." not in report["tested"]
    assert "Records in an aborted transaction." in report["not_tested"]
