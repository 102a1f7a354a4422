"""Tests the screen with which a run ends, the advice on it, and what it says about a setup problem."""

from __future__ import annotations

import re
from pathlib import Path

import attrs
import pytest
from click.testing import CliRunner

from jepsen_like.application import kinds
from jepsen_like.application.diagnosis.broker_access import BrokerAccess
from jepsen_like.application.libraries import lines_for, wrapper_of
from jepsen_like.application.observations import Rejection
from jepsen_like.application.reports.html_report import report_page
from jepsen_like.application.reports.summary import MAX_LINES, summary_markdown, summary_text
from jepsen_like.application.setup_problems import SetupProblem, Symptom
from jepsen_like.application.short_plans import Experiment, ShortPlan
from jepsen_like.application.verdict import Criteria, Ending, Verdict
from raftkafka.cli.commands import commands
from raftkafka.protocol.api_keys import ApiKey
from tests.jepsen_like.application.build import Run, working
from tests.jepsen_like.application.test_reports import losing, report_of
from tests.jepsen_like.application.test_short_plans import EIGHT_FAULTS

PLAN = ShortPlan(faults=EIGHT_FAULTS[:1], file="error-1.plan", command="raftkafka chaos --plan error-1.plan")


def test_summary_of_a_huge_report_fits_one_screen_and_keeps_the_advice_and_the_command() -> None:
    report = losing()
    error = attrs.evolve(report.verdict.findings[0], example="word " * 5000, timeline=[(at_s, "An event.") for at_s in range(100)])
    verdict = attrs.evolve(report.verdict, findings=[error] * 50, doubts=["word " * 5000] * 50)
    lines = summary_text(attrs.evolve(report, verdict=verdict, short_plans=[PLAN]), Path("run")).splitlines()
    assert len(lines) <= MAX_LINES
    assert (lines[0].startswith("FAILED."), lines[-1]) == (True, "run/report.html")
    assert all(any(part in line for line in lines) for part in ("Began after", "99.000 s", "Advice", "acks=all", PLAN.command))


def test_summary_names_the_trial_of_a_node_with_many_roles() -> None:
    report = losing()
    error = report.verdict.findings[0]
    fault, count = error.faults[0]
    fault = attrs.evolve(fault, text="leader of a partition, " * 50, trial="leadership/pause-broker/input-leader/idle")
    verdict = attrs.evolve(report.verdict, findings=[attrs.evolve(error, faults=[(fault, count)])])
    assert fault.trial in summary_text(attrs.evolve(report, verdict=verdict), Path("run"))


def test_summary_of_a_passed_run_says_what_was_not_tested() -> None:
    verdict = working().verdict()
    lines = summary_text(report_of(attrs.evolve(verdict, untested=["A thing."] * 99)), Path("run")).splitlines()
    assert (len(lines) <= MAX_LINES, "  Not tested   A thing." in lines) == (True, True)


@pytest.mark.parametrize(
    ("experiment", "label"),
    [
        (None, None),
        (Experiment(reproduced=2, tries=3, needs_faults=True), "Cause"),
        (Experiment(reproduced=2, tries=3, needs_faults=False), "Experiment"),
        (Experiment(reproduced=0, tries=3, needs_faults=True), "Experiment"),
    ],
)
def test_only_a_successful_experiment_names_a_cause(experiment: Experiment | None, label: str | None) -> None:
    report = attrs.evolve(losing(), short_plans=[attrs.evolve(PLAN, experiment=experiment)])
    labels = {each for each, _ in report.details(report.verdict.errors[0])}
    assert labels & {"Cause", "Experiment"} == ({label} if label else set())


def test_page_begins_with_the_story_and_tells_it_once() -> None:
    page = report_page(losing())
    assert page.index("offset 0 of orders-0") < page.index("<svg")
    assert page.count('id="finding-0"') == 1


def test_client_id_cannot_end_a_code_block_of_the_markdown() -> None:
    markdown = summary_markdown(losing("```` <img src=x>\n```\n# PASSED"))
    outside = re.sub(r"(?ms)^(`{3,})text\n.*?^\1$", "", markdown)
    assert ("<img" in markdown, "<img" in outside, "PASSED" in outside) == (True, False, False)


@pytest.mark.parametrize(
    ("command", "log", "wrapper"),
    [
        ("java Job", "INFO org.apache.flink.runtime.minicluster.MiniCluster - Starting", "Flink"),
        ("java -jar app.jar", "Apache Camel 4.8.0 (camel-1) started", "Camel"),
        ("rsyslogd -n -f kafka.conf", "", "rsyslog"),
        ("python camelia.py", "started", None),
    ],
)
def test_user_of_a_wrapper_gets_settings_but_no_calls(tmp_path: Path, command: str, log: str, wrapper: str | None) -> None:
    (tmp_path / "application.log").write_text(log)
    assert wrapper_of(command, [tmp_path / "application.log"]) == wrapper
    [(_, text)] = lines_for("flush-before-commit", ["java"], wrapper=wrapper)
    assert ("flush()" in text) == (wrapper is None)
    assert lines_for("acks-all", ["java"], wrapper=wrapper) == [("Java", "acks=all")]


def test_general_advice_names_no_call() -> None:
    assert [
        kind.name for kind in vars(kinds).values() if isinstance(kind, kinds.Kind) and re.search(r"\(\)|flush the|a flush", kind.advice)
    ] == []


def after(symptom: Symptom, log: str, run: Run | None = None) -> Verdict:
    problem = SetupProblem(symptom=symptom, text="It failed.", log_name="application.log", log=log)
    return (run or Run()).verdict(Ending(setup_problem=problem), Criteria(input_topic="orders"))


@pytest.mark.parametrize(
    ("log", "error"),
    [
        (
            "Traceback:\n  File \"a.py\", line 1\n    import x\nModuleNotFoundError: No module named 'x'\n",
            "ModuleNotFoundError: No module named 'x'",
        ),
        ("Traceback:\nKeyError: 'DATABASE_URL'\n", "KeyError: 'DATABASE_URL'"),
        (
            "\tkey.deserializer = StringDeserializer\n"
            "java.lang.IllegalStateException: no license\n\tat a.Error.main(A.java:1)\nINFO Closed\n",
            "java.lang.IllegalStateException: no license",
        ),
        ("panic: nil map\n\ngoroutine 1 [running]:\nmain.main()\n\t/app/main.go:8 +0x2c\n", "panic: nil map"),
    ],
    ids=["import", "variable", "Java", "Go"],
)
def test_crash_at_the_start_is_quoted_and_gets_no_guess(log: str, error: str) -> None:
    assert after(Symptom.EXITED, log).reason == f"It failed. The application's last error was: {error}"


def test_last_line_is_not_called_an_error() -> None:
    assert after(Symptom.EXITED, "usage: app CONFIG\n").reason == "It failed. Its last output was: usage: app CONFIG"


def test_address_is_advised_if_the_log_complains_of_another_one() -> None:
    assert "--env" in after(Symptom.NO_REQUEST, "WARN Connection to node -1 (localhost:9092) could not be established.").reason
    assert "--env" not in after(Symptom.NO_REQUEST, "ERROR The database has no table orders.").reason


def test_topic_that_the_application_asks_for_is_suggested() -> None:
    run = Run()
    run.request(1, ApiKey.METADATA)
    run.seen.named_topics.add("orders-v2")
    assert "It requested: orders-v2. Name its input with --input-topic" in after(Symptom.NO_REQUEST, "", run).reason
    run.seen.named_topics.add("orders")
    assert "--input-topic" not in after(Symptom.NO_REQUEST, "", run).reason


def test_reason_for_closing_a_connection_is_a_warning_and_explains_a_setup_problem() -> None:
    run = working()
    run.seen.rejections += [Rejection(at_s=at_s, node_id=1, reason="the peer uses TLS") for at_s in (1, 2)]
    assert [finding.summary for finding in run.verdict().findings] == ["2 connections closed by a broker: the peer uses TLS"]
    assert "the peer uses TLS" in after(Symptom.NO_REQUEST, "", run).reason


def test_list_of_faults_separates_its_columns_and_has_no_empty_heading() -> None:
    text = CliRunner().invoke(commands, ["chaos", "--list"]).output
    assert [line for line in text.splitlines() if line.startswith("  ") and "  " not in line.strip()] == []
    assert re.findall(r"(?m)^\S.*:\n\n", text) == []


@pytest.mark.parametrize(
    ("engine", "advertised_host", "port", "advice"),
    [
        ("docker", None, 19093, "Add --advertise host.docker.internal"),
        ("podman", None, 19093, "Add --advertise host.containers.internal"),
        (None, None, 19093, "If it runs in a container or a virtual machine, set --advertise"),
        ("docker", "10.0.0.7", 19093, "It cannot reach the brokers at 10.0.0.7"),
        ("docker", None, 5432, "such as a database"),
    ],
)
def test_refused_connection_is_judged_by_its_port(engine: str | None, advertised_host: str | None, port: int, advice: str) -> None:
    log = f"%3|1.2|FAIL|rdkafka#consumer-1| Connect to ipv4#127.0.0.1:{port} failed: Connection refused"
    problem = SetupProblem(symptom=Symptom.NO_REQUEST, text="It failed.", log_name="application.log", log=log)
    access = BrokerAccess(ports=[19093], advertised_host=advertised_host, engine=engine)
    assert advice in Run().verdict(Ending(setup_problem=problem), Criteria(broker_access=access)).reason
