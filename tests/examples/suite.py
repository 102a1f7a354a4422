"""Checks that `raftkafka chaos` passes each service in examples/, and finds the mistake of its variant.

    python -m tests.examples.suite [--seeds 1,2,3] [--jobs N] [--only bug|twin] [--output DIR] [NAME ...]

An example is the correct service, which the options call the twin. With MISTAKE=1 in its environment, it is the bug. The dependencies of a
Python example are installed into build/examples/NAME, whose `bin` comes first in the PATH of its commands.
"""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import attrs

from tests.jepsen_like.buggy_services.runner import ROOT, MissingToolchain, Suite, is_outdated, require, suite_command

EXAMPLES_FOLDER = ROOT / "examples"
BUILD = ROOT / "build" / "examples"


@attrs.frozen
class Example:
    """An example, the step that builds its folder, and the finding and the cause that its mistake must lead to."""

    name: str
    build: Callable[[Path], None]
    finding: str
    cause: str | None = None


def install_requirements(folder: Path) -> None:
    """Installs the requirements.txt of an example into its own virtual environment."""
    venv = BUILD / folder.name
    requirements = folder / "requirements.txt"
    installed = venv / ".installed"
    if is_outdated(installed, requirements):
        subprocess.run([sys.executable, "-m", "venv", venv], check=True)
        subprocess.run([venv / "bin" / "python", "-m", "pip", "install", "--quiet", "--requirement", requirements], check=True)
        installed.touch()


def build_nothing(folder: Path) -> None:
    """Does nothing, for an example that needs only the dependencies of raftkafka."""


def build_outbox(folder: Path) -> None:
    """Checks that curl and PostgreSQL are installed, and installs the Python packages."""
    require("curl")
    if subprocess.run(["sh", folder / "postgres.sh", "find"], capture_output=True).returncode != 0:
        raise MissingToolchain("PostgreSQL is not installed")
    install_requirements(folder)


def build_with_maven(folder: Path) -> None:
    """Builds the jar of an example into its `target` folder, where its chaos.toml expects it."""
    require("java", "mvn")
    built = folder / "target" / ".built"
    sources = [folder / "pom.xml", *(folder / "src").rglob("*")]
    if any(is_outdated(built, source) for source in sources):
        subprocess.run(["mvn", "--quiet", "--batch-mode", "package"], cwd=folder, check=True)
        built.touch()


def build_connect(folder: Path) -> None:
    require("curl")
    build_with_maven(folder)


EXAMPLES = {
    example.name: example
    for example in (
        Example("outbox", build_outbox, "input-lost", "accepted-before-acknowledgement"),
        Example("protobuf", install_requirements, "input-lost", "committed-before-acknowledgement"),
        Example("sqlite", build_nothing, "input-repeated"),
        Example("spring", build_with_maven, "input-lost", "committed-before-acknowledgement"),
        Example("streams", build_with_maven, "verify-failed"),
        Example("flink", build_with_maven, "input-repeated"),
        Example("connect", build_connect, "input-lost", "committed-before-processing"),
    )
}


def build(example: Example) -> None:
    example.build(EXAMPLES_FOLDER / example.name)


def environment(example: Example, variant: str) -> dict[str, str]:
    return {
        **os.environ,
        "MISTAKE": "1" if variant == "bug" else "0",
        "PATH": os.pathsep.join((str(BUILD / example.name / "bin"), str(Path(sys.executable).parent), os.environ["PATH"])),
    }


SUITE = Suite(folder=EXAMPLES_FOLDER, services=EXAMPLES, build=build, environment=environment)

if __name__ == "__main__":
    suite_command(SUITE)()
