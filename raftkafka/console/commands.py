"""Finds out how the user starts raftkafka, so that the commands that the page shows can be pasted into a terminal."""

from __future__ import annotations

import shlex
import shutil
import sys
from pathlib import Path

from raftkafka.base.program import program


def command_prefixes() -> dict[str, str]:
    """Returns `program`, the shell words that run `raftkafka`, and `tools`, the folder with Kafka's scripts if this is a checkout."""
    return {"program": _program(), "tools": "bin/" if Path("bin/kafka-topics.sh").exists() else ""}


def _program() -> str:
    if shutil.which("raftkafka"):
        return "raftkafka"
    script = Path(sys.executable).with_name("raftkafka")
    if not script.exists():
        return shlex.join(program())
    return shlex.quote(str(script.relative_to(Path.cwd()) if Path.cwd() in script.parent.parents else script))
