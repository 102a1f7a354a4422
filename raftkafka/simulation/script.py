"""The editable text format that describes a run, for `raftkafka sim --plan FILE`.

    # No two leaders: ...                 a comment
    seed 7
    profile swarm
    break vote-once-per-epoch             safety rules to disable, separated by commas
    overlook Q11a                         an invariant to ignore
    set workload.partitions 1             overrides a number in the profile
    set properties.num.io.threads 1       sets a node property
    1200 ms +300 kill n2                  a fault in `FaultPlan` format: starts at 1.2 s and lasts 0.3 s

All keyword lines are optional; missing values come from the command line or the defaults. A future format would start with `format 2`.

Invariant: `parse_script(str(script)) == script`.
"""

from __future__ import annotations

import re
from collections.abc import Mapping

import attrs

from raftkafka.base.formats import NewerFormat, require_known_format
from raftkafka.simulation.faults import FaultPlan, UnknownFault
from raftkafka.simulation.profiles import PROPERTIES
from raftkafka.simulation.settings_paths import Value

WORDS = ("format", "seed", "profile", "break", "overlook", "set")
FORMAT = 1


class ScriptError(Exception):
    """A plan file is invalid. The message includes the line number."""


@attrs.frozen(kw_only=True)
class Script:
    """A fault plan, together with everything else that is needed to reproduce a run."""

    plan: FaultPlan
    seed: int | None = None
    profile: str | None = None
    broken_rules: tuple[str, ...] = ()
    ignored_invariants: tuple[str, ...] = ()
    """The ids of invariants to ignore, so that the run continues and shows the consequences of a violation."""
    settings: Mapping[str, Value] = attrs.field(factory=dict)

    def __str__(self) -> str:
        lines = [f"seed {self.seed}"] if self.seed is not None else []
        if self.profile is not None:
            lines.append(f"profile {self.profile}")
        if self.broken_rules:
            lines.append(f"break {', '.join(self.broken_rules)}")
        if self.ignored_invariants:
            lines.append(f"overlook {', '.join(self.ignored_invariants)}")
        lines.extend(f"set {path} {value}" for path, value in self.settings.items())
        return "\n".join([*lines, *map(str, self.plan.faults)]) + "\n"


def parse_script(text: str) -> Script:
    """Parses the output of `str(script)`. Raises `ScriptError` with the line number."""
    seed: int | None = None
    profile: str | None = None
    broken_rules: tuple[str, ...] = ()
    ignored_invariants: tuple[str, ...] = ()
    settings: dict[str, Value] = {}
    plan_lines: list[str] = []
    for number, line in enumerate(text.split("\n"), start=1):
        word, *rest = line.partition("#")[0].split() or [""]
        if word not in WORDS:
            plan_lines.append(line)
            continue
        plan_lines.append("")  # Keep line numbers correct in the plan's errors.
        match word, rest:
            case "format", [value]:
                _require_known_format(value, number)
            case "seed", [value]:
                seed = _number(value, number)
            case "profile", [name]:
                profile = name
            case "break", [_, *_]:
                broken_rules = tuple(name for name in " ".join(rest).replace(",", " ").split())
            case "overlook", [_, *_]:
                ignored_invariants = tuple(name for name in " ".join(rest).replace(",", " ").split())
            case "set", [path, value]:
                settings[path] = value if path.startswith(f"{PROPERTIES}.") else _value(value)
            case _:
                raise ScriptError(f"line {number}: {word!r} needs {'a name and a value' if word == 'set' else 'one value'}")
    plan = _parse_plan("\n".join(plan_lines))
    return Script(
        plan=plan, seed=seed, profile=profile, broken_rules=broken_rules, ignored_invariants=ignored_invariants, settings=settings
    )


def _parse_plan(text: str) -> FaultPlan:
    try:
        return FaultPlan.parse(text)
    except UnknownFault as error:
        raise ScriptError(str(error)) from None


def _require_known_format(text: str, line: int) -> None:
    try:
        require_known_format("it", text, newest=FORMAT)
    except (NewerFormat, ValueError) as error:
        raise ScriptError(f"line {line}: {error}") from None


def _value(text: str) -> Value:
    """Returns the text as a number if possible, and unchanged otherwise."""
    if re.fullmatch(r"-?\d+", text):
        return int(text)
    return float(text) if re.fullmatch(r"-?\d+\.\d+", text) else text


def _number(text: str, line: int) -> int:
    try:
        return int(text)
    except ValueError:
        raise ScriptError(f"line {line}: {text!r} is not an integer") from None
