"""Runs the programs that the site's build needs: npm, Node.js and pip."""

from __future__ import annotations

import shutil
import subprocess
from pathlib import Path

LONGEST_LINE = 1_000


class BuildError(Exception):
    """Raised if a download or a build step fails."""


def require_node() -> None:
    """Raises `BuildError` unless npm and Node.js are installed."""
    if shutil.which("npm") is None or shutil.which("node") is None:
        raise BuildError("npm and node are needed to build the site. Install Node.js, which includes npm.")


def run_program(command: list[str], message: str, *, folder: Path | None = None) -> str:
    """Runs a command in a folder and returns its output. If it fails, raises `BuildError` with `message` and the end of its output."""
    done = subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)
    if done.returncode:
        # Longer lines are minified source code.
        output = [line for line in (done.stderr or done.stdout).splitlines() if len(line) < LONGEST_LINE]
        raise BuildError(f"{message}:\n" + "\n".join(output[-30:]))
    return done.stdout
