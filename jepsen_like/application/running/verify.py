"""Runs the user's `--verify` command, and tells it which inputs were accepted, so that it can check an aggregate."""

from __future__ import annotations

import json
from collections.abc import Iterable, Sequence
from pathlib import Path

from jepsen_like.application.inputs.ledger import FedInput
from jepsen_like.application.processes.launcher import Launcher
from jepsen_like.application.thresholds import VERIFY_TIMEOUT_S

ACCEPTED_VARIABLE = "RAFTKAFKA_ACCEPTED"
UNCERTAIN_VARIABLE = "RAFTKAFKA_UNCERTAIN"


def run_verify(text: str, launcher: Launcher, inputs: Sequence[FedInput], *, directory: Path, as_application: bool) -> str | None:
    """Writes the lists of inputs into `directory`, and runs the command. Returns None if it succeeds, and otherwise how it failed."""
    accepted_file = directory / "accepted.jsonl"
    uncertain_file = directory / "uncertain.jsonl"
    _write_inputs(accepted_file, (fed for fed in inputs if fed.accepted_s is not None))
    _write_inputs(uncertain_file, (fed for fed in inputs if fed.accepted_s is None))
    variables = {ACCEPTED_VARIABLE: str(accepted_file), UNCERTAIN_VARIABLE: str(uncertain_file)}
    command = launcher.start(text, log_name="verify.log", as_application=as_application, variables=variables)
    return command.complete(VERIFY_TIMEOUT_S)


def _write_inputs(path: Path, inputs: Iterable[FedInput]) -> None:
    with path.open("w", encoding="utf-8") as file:
        for fed in inputs:
            file.write(json.dumps({"id": fed.id, "key": fed.key, "value": fed.value}) + "\n")
