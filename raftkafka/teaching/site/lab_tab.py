"""Grades a lab in the site's web worker. It also works without a browser."""

from __future__ import annotations

import json
from collections.abc import Callable
from pathlib import Path
from typing import Any

from raftkafka.teaching.labs.catalog import load_exercises
from raftkafka.teaching.labs.grader import check
from raftkafka.teaching.labs.product_use import with_product_use_flagged

LECTURER_LABS = Path(__file__).with_name("lecturer_labs")
"""Where the build puts the labs of a lecturer's folder, in the browser's file system."""


def check_lab(name: str, source: str, language: str, send: Callable[[str], None]) -> None:
    """Grades a solution. `send` receives JSON messages: `started`, a `progress` line for each group of checks, and the `report`."""

    def send_message(kind: str, **what: Any) -> None:
        send(json.dumps({"kind": kind, **what}, separators=(",", ":")))

    lab = load_exercises(LECTURER_LABS if LECTURER_LABS.exists() else None)[name]
    send_message("started")
    report = check(lab, source, language=language, on_progress=lambda line: send_message("progress", line=line))
    send_message("report", **with_product_use_flagged(report, source, language).as_json())
