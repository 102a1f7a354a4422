"""Finds new seeds for the stored counter-examples that no longer reproduce, after a code change has shifted the timing of runs.

    python -m tests.simulation.renewal [RULE ...] [--seeds 200] [--seconds 60]

A shrunk run violates the same invariant with many other seeds, so only the seed is replaced. That is much faster than
`tests.simulation.counterexample --rewrite`. The scenario stays the same, but the nodes may swap roles, so review each explanation
afterwards.
"""

from __future__ import annotations

import argparse
import sys
import time
from collections.abc import Sequence

import attrs

from raftkafka.base.rules import Rule, rule_named
from raftkafka.simulation.shrink import Failure
from tests.simulation.counterexample import Counterexample, failure_with, failure_without, path_of, read, relevant_trace_lines


def holds(example: Counterexample) -> bool:
    """Returns whether the example violates its invariant with the rule disabled, and passes with it enabled."""
    return _reproduce(example, example.seed) is not None


def renewed(example: Counterexample, *, seeds: int, seconds: float) -> Counterexample | None:
    """Returns the example with a seed that reproduces it, or None if none is found within the limits."""
    began_s = time.process_time()
    for seed in range(seeds):
        if time.process_time() - began_s > seconds:
            break
        failure = _reproduce(example, seed)
        if failure is not None:
            script = attrs.evolve(example.script, seed=seed)
            lines = tuple(relevant_trace_lines(example.rule, example.case, seed))
            return attrs.evolve(example, text=failure.text.splitlines()[0], script=script, lines=lines)
    return None


def _reproduce(example: Counterexample, seed: int) -> Failure | None:
    try:
        failure = failure_without(example.rule, example.case, seed)
    except Exception:  # a checker cannot handle the resulting state
        return None
    if failure is None or failure.invariant != example.invariant or failure_with(example.case, seed) is not None:
        return None
    return failure


def main(arguments: Sequence[str]) -> int:
    """Runs the command that the module docstring describes."""
    parser = argparse.ArgumentParser(description="Find new seeds for the counter-examples that no longer reproduce.")
    parser.add_argument("rules", nargs="*", type=rule_named, metavar="RULE")
    parser.add_argument("--seeds", type=int, default=200)
    parser.add_argument("--seconds", type=float, default=60, help="the CPU time limit for each rule")
    options = parser.parse_args(arguments)
    missing = 0
    for rule in options.rules or list(Rule):
        example = read(rule)
        if holds(example):
            continue
        found = renewed(example, seeds=options.seeds, seconds=options.seconds)
        missing += found is None
        if found is not None:
            path_of(rule).write_text(str(found), encoding="utf-8")
        print(f"{rule.value:<40} {f'seed {found.seed}: {found.invariant}: {found.text}' if found else 'no seed found'}", flush=True)
    return 1 if missing else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
