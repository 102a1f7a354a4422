"""Builds the commands that messages suggest: `make start NODE=2` in a checkout, and `raftkafka cluster start --node 2` anywhere else.

Callers name a Makefile target and its variables. `COMMANDS` has the equivalent commands, and a test compares it with the Makefile.
"""

from __future__ import annotations

import shlex
import shutil
import sys
from collections.abc import Mapping
from pathlib import Path

from raftkafka.base.data_files import CONFIGS

_ROOT = Path(__file__).resolve().parents[2]

_NAME = {"NAME": "--name"}
_NODE = {"NODE": "--node", **_NAME}
_SEEDED = {"SEED": "--seed", "PROFILE": "--profile", "BREAK": "--break"}

COMMANDS: Mapping[str, tuple[str, Mapping[str, str]]] = {
    "cluster": ("cluster up", {"NODES": "--nodes", "PORT": "--port", "ADVERTISE": "--advertise", **_NAME}),
    "cluster-status": ("cluster status", _NAME),
    "cluster-down": ("cluster down", _NAME),
    "cluster-clean": ("cluster clean", _NAME),
    "kill": ("cluster kill", _NODE),
    "pause": ("cluster pause", _NODE),
    "resume": ("cluster resume", _NODE),
    "start": ("cluster start", _NODE),
    "stop": ("cluster stop", _NODE),
    "roll": ("cluster roll", _NAME),
    "secure": ("cluster secure", {"ONLY": "--only", **_NAME}),
    "scale-out": ("cluster scale-out", {"ROLES": "--roles", **_NAME}),
    "scale-in": ("cluster scale-in", _NODE),
    "wipe": ("cluster wipe", {"KILL": "--kill", "FORCE": "--force", **_NODE}),
    "partition": ("cluster partition", {"A": "--from", "B": "--to", **_NAME}),
    "heal": ("cluster heal", {"SKIP_TOPICS": "--skip-topics", **_NAME}),
    "recover-quorum": ("cluster recover-quorum", _NAME),
    "sim": ("sim", {**_SEEDED, "PLAN": "--plan", "HTML": "--html"}),
    "sim-shrink": ("sim-shrink", {**_SEEDED, "PLAN": "--plan"}),
    "sim-many": ("sim-many", _SEEDED),
    "chaos": (
        "chaos",
        {"TIME": "--time", "FAULTS": "--faults", "SUT": "--system", "NODES": "--nodes", "SEED": "--seed", "BREAK": "--break"},
    ),
}
"""Maps each Makefile target to its `raftkafka` command, and each of the target's variables to an option."""

FLAGS = frozenset({"--kill", "--force", "--only", "--skip-topics"})
"""The options that take no value. Their Makefile variables are set to 1."""


def suggested_command(target: str, **variables: object) -> str:
    """Returns the equivalent of `make target VARIABLE=value`, in a form that works in the current directory."""
    if in_checkout():
        return " ".join(["make", target, *(f"{variable}={value}" for variable, value in variables.items())])
    command, options = COMMANDS[target]
    words = [own_name(), *command.split()]
    for variable, value in variables.items():
        option = options[variable]
        words += [option] if option in FLAGS else [option, shlex.quote(str(value))]
    return " ".join(words)


def in_checkout() -> bool:
    """Returns whether the current directory is the root of this program's checkout, where `make` works."""
    try:
        return Path.cwd() == _ROOT and (_ROOT / "Makefile").exists()
    except OSError:  # the current directory was deleted
        return False


def examples() -> str:
    """Returns the path of the directory with the example configs."""
    folder = CONFIGS.resolve()
    return str(folder.relative_to(_ROOT)) if in_checkout() else str(folder)


def own_name() -> str:
    """Returns the shell command for this program: `raftkafka` if the PATH leads to it, and otherwise its full path."""
    script = Path(sys.executable).with_name("raftkafka")
    found = shutil.which("raftkafka")
    if not script.exists() or (found is not None and Path(found).resolve() == script.resolve()):
        return "raftkafka"
    return shlex.quote(str(script))
