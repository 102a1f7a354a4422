"""Grades a lab in the site's web worker. It also works without a browser."""

from __future__ import annotations

import json
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

from raftkafka.teaching.labs.catalog import load_exercises
from raftkafka.teaching.labs.grader import check
from raftkafka.teaching.labs.product_use import find_product_use, with_product_use_flagged
from raftkafka.teaching.labs.solution import ON_CALL

LECTURER_LABS = Path(__file__).with_name("lecturer_labs")
"""Where the build puts the labs of a lecturer's folder, in the browser's file system."""
HEARTBEAT_INTERVAL_S = 0.25


def check_lab(request_json: str, send: Callable[[str], None], clock: Callable[[], float] = time.monotonic) -> None:
    """Grades a solution. The request has the lab's `name`, the `source`, the `language`, the `stages`, and optionally one `case`.

    `send` receives JSON messages: `started`, a `progress` line for each row of the score table, and the `report`. In between, a
    `heartbeat` shows that calls of the student's code still return, however long a row takes.
    """
    request = json.loads(request_json)
    source, language = request["source"], request["language"]
    last_heartbeat_s = clock()

    def send_message(kind: str, **what: Any) -> None:
        send(json.dumps({"kind": kind, **what}, separators=(",", ":")))

    def send_heartbeat_if_due() -> None:
        nonlocal last_heartbeat_s
        now_s = clock()
        if now_s - last_heartbeat_s >= HEARTBEAT_INTERVAL_S:
            last_heartbeat_s = now_s
            send_message("heartbeat")

    lab = load_exercises(LECTURER_LABS if LECTURER_LABS.exists() else None)[request["name"]]
    send_message("started")
    token = ON_CALL.set(send_heartbeat_if_due)
    try:
        report = check(
            lab,
            source,
            language=language,
            stages=request["stages"],
            case=request.get("case"),
            on_progress=lambda line: send_message("progress", line=line),
        )
    finally:
        ON_CALL.reset(token)
    send_message("report", **with_product_use_flagged(report, source, language).as_json(), flagged_line=find_product_use(source))
