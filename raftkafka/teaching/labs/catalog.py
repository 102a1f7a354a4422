"""Reads labs from folders. A lab is a folder with `lab.toml` and `task.en.txt`, and optionally `task.ko.txt`.

docs/learn/labs.md describes the format. A lab's folder holds no code: `contracts` decides which answers are correct.
"""

from __future__ import annotations

import difflib
import re
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

import attrs

from raftkafka.base.data_files import COUNTEREXAMPLES
from raftkafka.base.former_names import current_path
from raftkafka.base.text_files import read_text_file
from raftkafka.base.texts import LANGUAGES, say
from raftkafka.base.toml_files import read_toml_file
from raftkafka.broker.config.loader import ConfigError
from raftkafka.faults.kinds import InvalidFault
from raftkafka.simulation.cluster import SimCluster
from raftkafka.simulation.faults import FaultPlan
from raftkafka.simulation.profiles import PROPERTIES, Profile, load_profile
from raftkafka.simulation.script import parse_script
from raftkafka.simulation.settings_paths import UnknownSetting, with_settings
from raftkafka.teaching.labs.calls import Call, parameters_of
from raftkafka.teaching.labs.contracts import CONTRACTS, mistake_in
from raftkafka.teaching.labs.projects.catalog import PROJECTS
from raftkafka.teaching.labs.projects.project import Project

BUILTIN = Path(__file__).with_name("builtin")
DEFAULT_PROFILE = "lesson"
_NAME = re.compile(r"[a-z0-9][a-z0-9-]*")
_MARKER = re.compile(r"^# *lab: *(\S+)", re.MULTILINE)

Translated = Mapping[str, str]
"""A text in each language."""


class LabError(Exception):
    """A lab does not exist or its files are invalid. The message says which and why."""


@attrs.frozen
class Example:
    """A fixed call, and the situation that it stands for."""

    call: Call
    situation: Translated


@attrs.frozen(kw_only=True)
class Scenario:
    """A simulated run. Without a `plan`, the seed decides the faults."""

    seed: int
    profile: Profile
    plan: FaultPlan | None
    situation: Translated


@attrs.frozen(kw_only=True)
class Lab:
    """An exercise: the decision functions to write, the task, and the checks."""

    name: str
    order: int
    functions: Sequence[str]
    titles: Translated
    tasks: Translated
    examples: Sequence[Example]
    scenarios: Sequence[Scenario]
    random_profile: Profile
    notices: Sequence[str] = ()
    """The parts of `lab.toml` that have no effect."""

    @property
    def file_name(self) -> str:
        return f"{self.name.replace('-', '_')}.py"

    def title(self, language: str) -> str:
        return self.titles[language]

    def task(self, language: str) -> str:
        return self.tasks[language]

    def starter(self, language: str) -> str:
        """Returns the file that a student starts from: the task and the empty functions."""
        text = f"{self.title(language)}\n\n{self.tasks[language].strip()}\n\n{say('labs.starter-rules', language, file=self.file_name)}"
        docstring = text.replace("\\", "\\\\").replace('"""', r"\"\"\"")
        functions = "".join(
            f"\n\ndef {function}(\n{''.join(f'    {name},{chr(10)}' for name in parameters_of(function))}):\n"
            f"    raise NotImplementedError  # {say('labs.starter-replace', language)}\n"
            for function in self.functions
        )
        return f'# lab: {self.name}\n"""{docstring}\n"""\n{functions}'


Exercise = Lab | Project


def load_labs(folder: Path | None = None) -> dict[str, Lab]:
    """Returns the built-in labs and then those in a lecturer's folder, which replace built-in labs of the same name. Raises `LabError`."""
    labs = _labs_in(BUILTIN)
    if folder is not None:
        labs |= _labs_in(folder)
    return labs


def load_exercises(folder: Path | None = None) -> dict[str, Exercise]:
    """Returns the labs, and then the projects whose names no lab has. Raises `LabError`."""
    labs = load_labs(folder)
    return {**labs, **{name: project for name, project in PROJECTS.items() if name not in labs}}


def lab_files(folder: Path | None) -> Iterator[tuple[str, Path]]:
    """Yields a name such as `vote/lab.toml` and the path of each file that defines a lecturer's labs. Solutions are not among them."""
    names = ("lab.toml", *(f"task.{language}.txt" for language in LANGUAGES))
    for definition in sorted([*folder.glob("lab.toml"), *folder.glob("*/lab.toml")]) if folder is not None else ():
        lab = definition.absolute().parent
        yield from ((f"{lab.name}/{name}", lab / name) for name in names if (lab / name).exists())


def lab_named(labs: Mapping[str, Exercise], name: str, language: str) -> Exercise:
    """Returns the lab with this name, or raises `LabError` with the names that exist."""
    if name not in labs:
        names = difflib.get_close_matches(name, labs, n=1) or list(labs)
        raise LabError(say("labs.no-such-lab", language, name=repr(name), names=", ".join(names)))
    return labs[name]


def has_lab_line(source: str) -> bool:
    """Returns whether a file starts with the `# lab:` line that `Lab.starter` writes."""
    return _MARKER.match(source) is not None


def lab_of(labs: Mapping[str, Exercise], source: str, language: str) -> Exercise:
    """Returns the lab that a file solves, according to its `# lab:` line or else its functions or its class. Raises `LabError`."""
    marker = _MARKER.search(source)
    if marker is not None:
        return lab_named(labs, marker[1][:80], language)
    for lab in labs.values():
        if isinstance(lab, Project) and re.search(rf"^class {lab.checker.CLASS_NAME}\b", source, re.MULTILINE):
            return lab
    for lab in labs.values():
        if isinstance(lab, Lab) and any(f"def {function}(" in source for function in lab.functions):
            return lab
    raise LabError(say("labs.which-lab", language))


def _labs_in(folder: Path) -> dict[str, Lab]:
    paths = sorted([*folder.glob("lab.toml"), *folder.glob("*/lab.toml")])
    if not paths:
        raise LabError(f"{folder} has no labs. A lab is a folder with the files lab.toml and task.en.txt.")
    labs = []
    for path in paths:
        try:
            labs.append(_read_lab(path.absolute().parent))
        except KeyError as error:
            raise LabError(f"{path}: the key {error} is missing") from None
        except (RecursionError, MemoryError):  # Python's parser reports a deeply nested call in either way.
            raise LabError(f"{path}: an example is nested too deeply") from None
        except (OSError, ValueError, TypeError, AttributeError, OverflowError, ConfigError, InvalidFault, UnknownSetting) as error:
            raise LabError(f"{path}: {error}") from None
    return {lab.name: lab for lab in sorted(labs, key=lambda lab: lab.order)}


def _read_lab(folder: Path) -> Lab:
    table = read_toml_file(folder / "lab.toml")
    _require_known_keys(table, "order", "functions", "title", "random_runs", "examples", "scenarios")
    if not _NAME.fullmatch(folder.name):
        raise ValueError(f"the folder name {folder.name!r} is the lab's name, and may have only lower-case letters, digits and hyphens")
    functions = table["functions"]
    if not functions or not all(function in CONTRACTS for function in functions):
        raise ValueError(f"functions must be a list of some of these names: {', '.join(CONTRACTS)}")
    task_files = {language: folder / f"task.{language}.txt" for language in LANGUAGES}
    return Lab(
        name=folder.name,
        order=int(table.get("order", 0)),
        functions=functions,
        titles=_translated(table["title"]),
        tasks={language: read_text_file(path if path.exists() else task_files["en"]) for language, path in task_files.items()},
        examples=[_example(each, functions) for each in table.get("examples", ())],
        scenarios=[_scenario(each) for each in table.get("scenarios", ())],
        random_profile=_profile(table.get("random_runs", "")),
        notices=[f"{folder / 'lab.toml'}: {notice}" for notice in _notices(table)],
    )


def _notices(table: Mapping[str, Any]) -> Iterator[str]:
    """Yields a notice for each part of a valid lab that has no effect."""
    for language in table["title"] if isinstance(table["title"], dict) else ():
        if language not in LANGUAGES:
            yield f"title.{language} is never shown, because the languages are {' and '.join(LANGUAGES)}."
    random_runs = parse_script(table.get("random_runs", ""))
    if random_runs.seed is not None or random_runs.plan.faults:
        yield "the seed and the faults in random_runs have no effect, because each random run has its own."
    scripts = {"random_runs": random_runs}
    for number, scenario in enumerate(table.get("scenarios", ()), start=1):
        if "counterexample" not in scenario:
            scripts[f"scenario {number}"] = parse_script(scenario["script"])
        elif "script" in scenario:
            yield f"the script of scenario {number} has no effect, because that scenario names a counterexample."
    for name, script in scripts.items():
        yield from (f"{name}, {notice}" for notice in script.notices)
        if script.broken_rules or script.ignored_invariants:
            yield f"the `break` and `ignore` lines of {name} have no effect, because a lab runs with all safety rules."


def _example(table: Mapping[str, Any], functions: Sequence[str]) -> Example:
    _require_known_keys(table, "call", *LANGUAGES)
    call = Call.parse(table["call"])
    if call.function not in functions:
        raise ValueError(f"an example calls {call.function}, which is not among the lab's functions")
    try:
        is_possible = mistake_in(call, call.standard_answer()) is None
    except (LookupError, TypeError, ValueError):
        is_possible = False
    if not is_possible:
        raise ValueError(f"the arguments of {call} contradict each other or have the wrong types")
    return Example(call, _translated(table))


def _scenario(table: Mapping[str, Any]) -> Scenario:
    _require_known_keys(table, "script", "counterexample", *LANGUAGES)
    name = table.get("counterexample")
    text = table["script"] if name is None else read_text_file(current_path(COUNTEREXAMPLES / f"{name}.txt"))
    script, profile = parse_script(text), _profile(text)
    unknown = {name for fault in script.plan.faults for name in fault.machines} - {f"n{each + 1}" for each in range(profile.node_count)}
    if unknown:
        raise ValueError(f"a scenario names the node {min(unknown)}, but its cluster has {profile.node_count} nodes")
    return Scenario(seed=1 if script.seed is None else script.seed, profile=profile, plan=script.plan, situation=_translated(table))


def _profile(script_text: str) -> Profile:
    script = parse_script(script_text)
    profile = with_settings(load_profile(script.profile or DEFAULT_PROFILE), script.settings)
    if any(path.startswith(f"{PROPERTIES}.") for path in script.settings):
        SimCluster(seed=0, node_count=1, overrides=profile.properties)  # Rejects an invalid config now, not while a student is graded.
    return profile


def _translated(table: Mapping[str, Any] | str) -> Translated:
    texts = {"en": table} if isinstance(table, str) else table
    return {language: str(texts.get(language, texts["en"])) for language in LANGUAGES}


def _require_known_keys(table: Mapping[str, Any], *known: str) -> None:
    for key in table:
        if key not in known:
            raise ValueError(f"unknown key {key!r}; the keys here are {', '.join(known)}")
