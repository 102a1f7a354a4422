"""The processes of a project share no state through the modules that they import, and a file or a socket between them is flagged."""

from __future__ import annotations

import logging
import string
from pathlib import Path

import pytest

from raftkafka.teaching.labs.grader import check
from raftkafka.teaching.labs.projects.catalog import PROJECTS
from raftkafka.teaching.labs.report import Report
from tests.teaching.labs.projects.designs import edited

pytestmark = pytest.mark.slow


def played(*, at_start: str, for_message: str = "pass") -> Report:
    """Returns the report of a run with restarts, in which the reference solution also runs these statements."""
    source = edited(
        "raft",
        ("        self.env = env\n", f"        self.env = env; {at_start}\n"),
        ("    def on_message(self, message):\n", f"    def on_message(self, message):\n        env = self.env; {for_message}\n"),
    )
    return check(PROJECTS["raft"], source, case="voter-restarts")


@pytest.mark.parametrize(
    ("imports", "holder"),
    [
        ("pass", "random"),
        ("pass", "random.Random"),
        ("pass", "random.choice.__self__"),
        ("pass", "random._os"),
        ("pass", "help"),
        ("pass", "type(env.disk)"),
        ("pass", "env.send.__func__"),
        ("import math", "math"),
        ("import sys", "sys.stderr"),
        ("import attrs", "attrs"),
        ("import lab_solution", "lab_solution"),
        ("import os.path", "os.path"),
        ("from collections import Counter", "Counter"),
        ("from copy import deepcopy", "deepcopy"),
        ("import json", "json._default_encoder"),
        ("import importlib", "importlib.import_module('colorsys')"),
        ("import logging", "logging.getLogger('raft')"),
    ],
)
def test_each_process_sees_only_its_own_attribute_of_a_library_object(imports: str, holder: str) -> None:
    report = played(
        at_start=f"{imports}; assert not hasattr({holder}, 'nodes'); {holder}.nodes = [self]",
        for_message=f"{imports}; assert {holder}.nodes == [self]",
    )
    assert report.passed, report.text


@pytest.mark.parametrize(
    ("at_start", "for_message"),
    [
        ("import sys; sys.argv.append(self)", "import sys; assert [each for each in sys.argv if type(each) is not str] == [self]"),
        ("import os; os.environ['NODE'] = str(env.id)", "import os; assert os.environ['NODE'] == str(env.id)"),
        ("import decimal; decimal.getcontext().prec = env.id", "import decimal; assert decimal.getcontext().prec == env.id"),
        ("__builtins__['node'] = self", "assert node is self"),
        ("pass", "kind = type(message); kind.node = getattr(kind, 'node', self); assert kind.node is self"),
    ],
    ids=["list", "environment", "context", "builtins", "message"],
)
def test_each_process_has_its_own_state_of_a_library(at_start: str, for_message: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("NODE", "")
    report = played(at_start=at_start, for_message=for_message)
    assert report.passed, report.text


def test_each_process_has_one_logging_handler_whose_output_is_recorded() -> None:
    report = played(
        at_start="import logging; self.log = logging.getLogger('node'); self.log.addHandler(logging.StreamHandler())",
        for_message="assert len(self.log.handlers) == 1; self.log.warning('got %s', message.type)",
    )
    assert report.passed, report.text
    assert "print: got RequestVote" in report.trace["texts"]
    assert "node" not in logging.root.manager.loggerDict


def test_grading_leaves_the_libraries_as_they_were() -> None:
    assert played(at_start="import string; string.digits = ''; del string.Template.delimiter").passed
    assert (string.digits, string.Template.delimiter) == ("0123456789", "$")


def test_import_of_a_missing_module_is_explained() -> None:
    assert "No module named 'no_such_module'" in played(at_start="import no_such_module").summary


@pytest.mark.parametrize(
    ("at_start", "for_message", "status"),
    [
        ("open(f'{env.id}', 'w').close()", "open(f'{message.sender}').close()", "flagged"),
        ("import os; open('new', 'w').close(); os.replace('new', 'old')", "open('old').close()", "flagged"),
        ("import sqlite3; sqlite3.connect('nodes').close()", "pass", "flagged"),
        ("import socket; mine = socket.socket(socket.AF_UNIX); mine.bind(str(random.random())); mine.close()", "pass", "flagged"),
        ("pass", "open('debug.log', 'a+').close()", "passed"),
        ("open(name := str(random.random()), 'w').close(); open(name).close()", "pass", "passed"),
    ],
    ids=["file", "renamed file", "database", "socket", "debug log", "own file"],
)
def test_only_a_file_or_a_socket_that_can_pass_data_is_flagged(
    at_start: str, for_message: str, status: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    report = played(at_start=at_start, for_message=for_message)
    assert report.status == status, report.text
    assert ("raft.py:" in report.summary) == (status == "flagged")


def test_log_files_are_closed_after_a_run(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    opened = []
    monkeypatch.setattr(logging, "on_open", lambda *handlers: opened.extend(handlers), raising=False)
    setup = "import logging; logging.on_open(file := logging.FileHandler('debug.log')); logging.getLogger('node').addHandler(file)"
    assert played(at_start=setup).passed
    assert opened[-1].stream is None
