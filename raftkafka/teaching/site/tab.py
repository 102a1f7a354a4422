"""Runs a simulator script and streams its trace. The site's web worker calls this module, which also works without a browser."""

from __future__ import annotations

import json
import time
from collections.abc import Callable
from typing import Any

import attrs

from raftkafka.base.rules import UnknownRule, rule_named
from raftkafka.simulation.faults import FaultPlan
from raftkafka.simulation.profiles import DEFAULT, ProfileError, load_profile
from raftkafka.simulation.run import Run
from raftkafka.simulation.script import ScriptError, parse_script
from raftkafka.simulation.settings_paths import UnknownSetting, with_settings
from raftkafka.simulation.trace_recorder import RunRecorder, outcome_of, title_of
from raftkafka.simulation.world import World
from raftkafka.teaching.lessons import Lesson, LessonError, Part, events_of, lessons, match_steps, substitute

SEND_INTERVAL_S = 0.3
EVENTS_PER_CLOCK_READ = 200
"""The number of simulator events between two reads of the wall clock."""


def run(script: str, random_faults: bool, lesson: str, send: Callable[[str], None]) -> None:
    """Runs a script, or a part of a lesson (`3 0 ko` is the first part of lesson 3, in Korean).

    With `random_faults`, the faults are generated from the seed and the script's plan is ignored. `send` receives JSON messages: `begin`
    describes the run, each `more` extends the trace, and `end` holds the result. Invalid input produces a single `refused` message.
    """

    def send_message(kind: str, **what: Any) -> None:
        send(json.dumps({"kind": kind, **what}, separators=(",", ":")))

    try:
        lesson_part = _LessonPart.named(lesson) if lesson else None
        given = lesson_part.part.script if lesson_part is not None else parse_script(script)
        profile = with_settings(load_profile(given.profile or DEFAULT), given.settings)
        rules = tuple(rule_named(name) for name in given.broken_rules)
    except (ScriptError, ProfileError, UnknownSetting, UnknownRule, LessonError) as error:
        send_message("refused", text=str(error))
        return
    seed = 1 if given.seed is None else given.seed
    plan = None if random_faults else given.plan
    made = Run(seed, profile=profile, plan=plan, broken_rules=rules, ignored_invariants=given.ignored_invariants, sink=None, detailed=False)
    recorder = RunRecorder(made.world)
    made.world.trace.watcher = recorder
    pace = _PeriodicSender(
        lambda: send_message("more", **recorder.more(), faults=recorder.faults(made.plan, made.profile), start_us=made.world.start_us)
    )
    made.world.checks.append(pace.event)
    send_message(
        "begin",
        title=title_of(seed, profile.name, given.broken_rules),
        nodes=list(made.world.machines),
        plan=[str(fault) for fault in made.plan.faults],
        duration_ms=made.profile.duration_ms,
        script=attrs.asdict(attrs.evolve(given, seed=seed, plan=FaultPlan()), recurse=False) | {"plan": None},
    )
    result = made.run()
    recorded = recorder.content(result, rules)
    send_message("more", **recorder.more(), faults=recorded["faults"], start_us=made.world.start_us)
    send_message("end", **outcome_of(recorded, result, rules), seen=lesson_part.steps(recorded) if lesson_part is not None else None)


@attrs.frozen
class _LessonPart:
    """One part of a lesson, in one language."""

    lesson: Lesson
    place: int

    @classmethod
    def named(cls, text: str) -> _LessonPart:
        number, place, language = text.split()
        found = [lesson for lesson in lessons(language) if lesson.number == int(number)]
        if not found or int(place) >= len(found[0].parts):
            raise LessonError(f"there is no lesson {number}")
        return cls(found[0], int(place))

    @property
    def part(self) -> Part:
        return self.lesson.parts[self.place]

    def steps(self, recorder: dict[str, Any]) -> dict[str, Any]:
        """Returns the matched steps, each with the index of its event, and the closing text."""
        seen, values = match_steps(self.part, events_of(recorder))
        steps = [{"event": step.index, "who": step.who, "text": step.text} for step in seen]
        return {"steps": steps, "closing": substitute(self.part.closing, values)}


class _PeriodicSender:
    """Is called after every simulator event, and sends the new trace data at a fixed interval of wall-clock time."""

    def __init__(self, send: Callable[[], None]) -> None:
        self._send = send
        self._count = 0
        self._sent_s = time.monotonic()

    def event(self, _: World) -> None:
        self._count += 1
        if self._count % EVENTS_PER_CLOCK_READ == 0 and time.monotonic() - self._sent_s > SEND_INTERVAL_S:
            self._send()
            self._sent_s = time.monotonic()
