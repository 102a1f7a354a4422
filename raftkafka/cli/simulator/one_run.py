"""`raftkafka sim`: runs one simulation, and prints its trace, its result and the command that reproduces it."""

from __future__ import annotations

import contextlib
import io
import os
import sys
import traceback
from collections import Counter
from collections.abc import Callable
from pathlib import Path
from typing import TypeVar

import attrs

from jepsen_like.history import HistoryWriter
from raftkafka.base.atomic_files import write_atomically
from raftkafka.base.rule_texts import RULE_TEXTS
from raftkafka.cli.simulator.arguments import RunInput
from raftkafka.cli.simulator.summary import Summary
from raftkafka.cli.simulator.trace import merged, print_lines, print_trace, shown
from raftkafka.cluster.hints import counted
from raftkafka.simulation.events import US_PER_SECOND
from raftkafka.simulation.run import Result, run_seed
from raftkafka.simulation.shrink import Failure
from raftkafka.simulation.trace_recorder import RunRecorder, page_of
from raftkafka.simulation.watch import Watcher
from raftkafka.simulation.world import World
from raftkafka.trace.event_log import EventLog, TraceLine
from raftkafka.trace.phrases import Category

AnyWatcher = TypeVar("AnyWatcher", bound=Watcher)

SHOWN_LINES = 60
"""The number of trace lines that are printed before a failure when the user did not request the full trace."""
KEY_EVENT_LINES = 8
KEY_EVENTS = (
    Category.FAULT,
    Category.MACHINE,
    Category.ELECTION,
    Category.LEADER,
    Category.ISR,
    Category.LOG,
    Category.BROKER,
    Category.VIOLATION,
)
"""The kinds of trace line that help to explain a failure, even one that happens much later."""


@attrs.frozen(kw_only=True)
class RunOutputs:
    """The optional outputs of a run: the trace or its summary on stdout, an HTML page, and a file with the client history."""

    summary: bool = False
    trace: bool = False
    verbose: bool = False
    page: Path | None = None
    history: Path | None = None


def simulate(given: RunInput, wanted: RunOutputs | None = None, *, plan_file: str | None = None) -> int:
    """Runs the simulation. Returns 0 if it passed, or 1 if it violated an invariant or raised an exception."""
    wanted = wanted or RunOutputs()
    try:
        if wanted.summary and not wanted.trace:
            result = _run_with_summary(given)
        else:
            result = run(given, print_trace(verbose=wanted.verbose) if wanted.trace else None)
    except BrokenPipeError:  # The reader closed the pipe, as in `make sim | head`.
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
        return 0
    except Exception:  # A bug in the simulator is reported with its seed, like an invariant violation.
        if not wanted.trace:
            print_end_of_trace(given)
        traceback.print_exc()
        print(
            f"seed {given.seed}: the simulator raised an exception.\nRepeat it with: {given.command(plan_file=plan_file)}", file=sys.stderr
        )
        return 1
    if wanted.history is not None:
        _write_history(result, wanted.history)
    if wanted.page is not None:
        _write_page(given, wanted.page, plan_file)
    duration_ms = given.profile.drawn(given.seed).duration_ms
    too_late = [fault for fault in result.plan.faults if fault.at_ms > duration_ms]
    for fault in too_late:
        _notice(f"'{fault}' was not injected, because the faults end at {duration_ms} ms. `set duration_ms` in the plan changes that.")
    if result.violations:
        _print_violations(given, result, plan_file)
        return 1
    for rule in given.broken_rules:
        _notice(f"this run passed without the rule {rule.value}. `raftkafka rules {rule.value}` shows one that fails.")
    print(
        f"seed {given.seed}, profile {given.profile_name}: passed; {result.acknowledged} batches acknowledged, "
        f"{counted(len(result.plan.faults) - len(too_late), 'fault')} in {result.virtual_ms / 1000:.1f} virtual s, "
        f"{result.events} events, digest {result.digest}"
    )
    return 0


def _notice(text: str) -> None:
    print(f"notice: {text}", file=sys.stderr)


def run(given: RunInput, watch: Callable[[World], Watcher] | None = None) -> Result:
    """Runs the simulation and returns its result."""
    return run_seed(
        given.seed,
        profile=given.profile,
        plan=given.plan,
        broken_rules=given.broken_rules,
        ignored_invariants=given.ignored_invariants,
        watch=watch,
    )


def print_end_of_trace(given: RunInput) -> None:
    """Repeats the run and prints the end of its trace, preceded by earlier lines about changes of the cluster's state."""
    lines: list[TraceLine] = []
    with contextlib.suppress(Exception):  # This repeats a failed run, and the caller reports the exception.
        run(given, lambda world: EventLog(world, lines.append))
    recent = len(lines) - SHOWN_LINES // 2
    relevant = [
        line for index, line in enumerate(lines) if index >= recent or (line.what in KEY_EVENTS and line.at_us > US_PER_SECOND // 10)
    ]
    in_colour = sys.stdout.isatty()
    print("\n".join(shown(line, in_colour=in_colour) for line in merged(relevant)[-SHOWN_LINES:]))


def _run_with_summary(given: RunInput) -> Result:
    summary, result = _run_watched(given, Summary)
    print_lines(summary.lines())
    print("Add TRACE=1 (make) or --trace to print the whole trace.")
    return result


def _write_history(result: Result, path: Path) -> None:
    file = io.StringIO()
    writer = HistoryWriter(file, result.history.options)
    for operation in result.history.operations:
        writer.write(operation)
    writer.close()
    write_atomically(path, file.getvalue())
    print(f"history: {path}; check it with: raftkafka check {path}")


def _write_page(given: RunInput, path: Path, plan_file: str | None) -> None:
    """Repeats the run with a trace recorder, and writes the HTML page."""
    recorder, result = _run_watched(given, RunRecorder)
    names = [rule.value for rule in given.broken_rules]
    write_atomically(path, page_of(recorder, result, broken_rules=names, command=given.command(plan_file=plan_file)))
    print(f"page: {path}")


def _run_watched(given: RunInput, make_watcher: Callable[[World], AnyWatcher]) -> tuple[AnyWatcher, Result]:
    """Runs the simulation, and returns its watcher together with its result."""
    watchers: list[AnyWatcher] = []

    def watch(world: World) -> AnyWatcher:
        watchers.append(make_watcher(world))
        return watchers[0]

    result = run(given, watch)
    return watchers[0], result


def failure_text(failure: Failure) -> str:
    """Formats a failure: the violated invariant, and the states before and after the violation."""
    lines = [f"BROKEN: {failure.invariant}", *(f"  {line}" for line in failure.text.splitlines())]
    if failure.before or failure.after:
        lines += [f"  before: {failure.before}", f"  after:  {failure.after}"]
    return "\n".join(lines)


def _print_violations(given: RunInput, result: Result, plan_file: str | None) -> None:
    """Prints the first violation and the events that led to it, then counts of the other violations and the commands to try next."""
    first = result.violations[0]
    rules = "".join(f", without {rule.value}" for rule in given.broken_rules)
    print(f"\n{failure_text(Failure(invariant=first.invariant, text=first.text, before=first.before, after=first.after))}")
    for rule in given.broken_rules:
        print(f"  disabled: {RULE_TEXTS[rule].sentence}\n  hazard:   {RULE_TEXTS[rule].hazard}")
    key_events = _key_events(given)
    if key_events:
        print("\nEvents before the violation:\n" + "\n".join(key_events))
    others = Counter(each.invariant for each in result.violations[1:])
    if others:
        print("\nAlso found: " + ", ".join(f"{count} more of {name}" for name, count in others.items()))
    plan = "\n".join(f"  {fault}" for fault in result.plan.faults) or "  no faults"
    print(f"\nseed {given.seed}, profile {given.profile_name}{rules}; the plan:\n{plan}")
    print(f"\nShrink it with: {given.command(plan_file=plan_file, target='sim-shrink')}")
    print(f"View it with: {given.command(plan_file=plan_file, page='run.html')}")
    print(f"Repeat it with: {given.command(plan_file=plan_file)}")


def _key_events(given: RunInput) -> list[str]:
    """Returns the trace lines that show how the cluster reached the moment of the violation."""
    try:
        recorder, result = _run_watched(given, RunRecorder)
        content = recorder.content(result)
    except Exception:  # This repeats a failed run, whose failure is already reported.
        return []
    moment = content["moment"]
    if moment is None:
        return []
    texts, lanes, subjects = content["texts"], content["lanes"], content["subjects"]
    lines = [
        TraceLine(at_us=at, who=lanes[lane], what=Category(texts[what]), where=subjects[subject], text=texts[text])
        for at, lane, what, subject, text in content["events"]
        if at <= moment["at"]
    ]
    relevant = [
        line for line in lines if line.what in KEY_EVENTS and line.what is not Category.VIOLATION and not line.where.startswith("__")
    ]
    once: dict[tuple[str, str, str], TraceLine] = {}
    for line in relevant:  # An event that repeats, such as a retry, is shown only once.
        once.setdefault((line.who, line.where, line.text), line)
    in_colour = sys.stdout.isatty()
    return [shown(line, in_colour=in_colour) for line in merged(list(once.values()))[-KEY_EVENT_LINES:]]
