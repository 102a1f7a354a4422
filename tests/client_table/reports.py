"""Reads and writes the files that the table keeps beside a run's `report.json`.

`client.json` names the client and the seed. `on-kafka.json` says what the same fault did to that client on Apache Kafka.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any

import attrs

from tests.client_table.cases import Client
from tests.jepsen_like.buggy_services.runner import errors_of

CLIENT_FILE = "client.json"
CONFIRMATION_FILE = "on-kafka.json"

CONFIRMED_ERRORS: Mapping[str, tuple[str, ...]] = {
    "stalled": ("stopped-working",),
    "exited": ("application-crashed",),
    "lost-records": ("input-lost", "acknowledged-records-lost", "rejected-records-dropped"),
}
"""The kinds of error that each symptom on Apache Kafka confirms."""


@attrs.frozen(kw_only=True)
class Confirmation:
    """An attempt to repeat a failure on Apache Kafka. `symptom` is a key of `CONFIRMED_ERRORS`, "none" or "not-tested"."""

    system: str
    faults: list[str]
    symptom: str
    details: list[str]

    def write(self, folder: Path) -> None:
        _write_json(folder / CONFIRMATION_FILE, attrs.asdict(self))

    def __str__(self) -> str:
        return f"On {self.system}, the symptom is '{self.symptom}'. {' '.join(self.details)}"


@attrs.frozen(kw_only=True)
class Report:
    """The folder of one finished run. `content` is its `report.json`."""

    folder: Path
    client: Client
    seed: int
    content: Mapping[str, Any]
    confirmation: Confirmation | None

    @classmethod
    def read(cls, folder: Path) -> Report:
        label = json.loads((folder / CLIENT_FILE).read_text())
        confirmation = folder / CONFIRMATION_FILE
        return cls(
            folder=folder,
            client=Client(**label["client"]),
            seed=label["seed"],
            content=json.loads((folder / "report.json").read_text()),
            confirmation=Confirmation(**json.loads(confirmation.read_text())) if confirmation.exists() else None,
        )

    @property
    def confirmed_errors(self) -> set[str]:
        """The kinds of this run's errors that also occurred on Apache Kafka."""
        confirmed = CONFIRMED_ERRORS.get(self.confirmation.symptom, ()) if self.confirmation else ()
        return {error["kind"] for error in errors_of(self.content)}.intersection(confirmed)

    def blamed_faults(self, error_kind: str | None = None) -> list[dict[str, Any]]:
        """Returns the faults that the run blames for its errors, or for those of one kind, in the order of their injection."""
        errors = [error for error in errors_of(self.content) if error_kind in (None, error["kind"])]
        faults = {cause["fault"]["at_s"]: cause["fault"] for error in errors for cause in error["causes"] if cause["fault"]}
        return [faults[at_s] for at_s in sorted(faults)]


def write_label(folder: Path, client: Client, seed: int) -> None:
    _write_json(folder / CLIENT_FILE, {"client": attrs.asdict(client), "seed": seed})


def find_reports(folders: Iterable[Path]) -> list[Report]:
    """Returns the reports in these folders and below them. Of several runs of one client with one seed, only the last counts."""
    labels = sorted((label for folder in folders for label in folder.rglob(CLIENT_FILE)), key=lambda label: label.parent.name)
    reports = [Report.read(label.parent) for label in labels]  # The name of a report's folder begins with its date and time.
    return list({(report.client, report.seed): report for report in reports}.values())


def _write_json(path: Path, content: Mapping[str, Any]) -> None:
    path.write_text(json.dumps(content, indent=2) + "\n")
