"""Puts students' functions into a real node. `raftkafka lab cluster` saves them to a file, and each of its nodes loads that file."""

from __future__ import annotations

import functools
import json
import sys
from collections import Counter
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import attrs

from raftkafka.base.printable import printable_lines
from raftkafka.base.texts import say
from raftkafka.broker.config.broker_config import BrokerConfig
from raftkafka.teaching.labs.calls import Call
from raftkafka.teaching.labs.contracts import WrongAnswer, mistake_in
from raftkafka.teaching.labs.solution import Solution, SolutionError

LOGGED_CALLS = 20
"""A node logs this many calls of each function, this many wrong answers and this many errors."""


@attrs.frozen(kw_only=True)
class SavedSolution:
    """A copy of a student's file, so that later edits do not change a node that restarts."""

    file_name: str
    functions: Sequence[str]
    source: str
    language: str


def save_solutions(solutions: Sequence[SavedSolution], path: Path) -> None:
    path.write_text(json.dumps([attrs.asdict(each) for each in solutions]))


def with_solutions(config: BrokerConfig, path: str) -> BrokerConfig:
    """Returns the config of a node that uses the functions that `save_solutions` wrote to a file. Raises `ValueError`."""
    decisions = config.decisions
    try:
        for fields in json.loads(Path(path).read_text()):
            saved = SavedSolution(**fields)
            logged = _LoggedSolution(Solution(saved.source, saved.functions, file_name=saved.file_name), saved.language)
            decisions = decisions.replace({function: functools.partial(logged.decide, function) for function in saved.functions})
    except (OSError, ValueError, TypeError, AttributeError, SolutionError) as error:
        raise ValueError(f"the lab solutions in {path} cannot be loaded: {error}") from None
    return attrs.evolve(config, decisions=decisions)


@attrs.frozen
class _LoggedSolution:
    """Calls a solution and reports to the node's log. The node uses a wrong answer as it is, and treats an error like a bug of its own."""

    solution: Solution
    language: str
    counts: Counter[str] = attrs.field(factory=Counter)

    def decide(self, function: str, /, **arguments: Any) -> Any:
        call = Call.of(function, arguments)
        try:
            answer = self.solution.answer(call)
        except SolutionError as error:
            self._log("error", call, error.explanation(self.language))
            raise
        mistake = mistake_in(call, answer)
        returned = say("labs.returned", self.language, answer=repr(answer))
        if mistake is None:
            self._log("call", call, returned)
        else:
            self._log("wrong-answer", call, f"{returned}. {WrongAnswer(call, answer, mistake).explanation(self.language)}")
        return answer

    def _log(self, kind: str, call: Call, text: str) -> None:
        self.counts[f"{kind} {call.function}"] += 1
        if self.counts[f"{kind} {call.function}"] <= LOGGED_CALLS:
            sys.stderr.write(printable_lines(" ".join(f"lab-{kind} {call} {text} {self.solution.printed}".split())) + "\n")
            sys.stderr.flush()
