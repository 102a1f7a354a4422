"""One call of a decision function, in the form in which a student sees it."""

from __future__ import annotations

import ast
import inspect
from collections.abc import Mapping
from typing import Any, NamedTuple

import attrs

from raftkafka.decisions.table import STANDARD_DECISIONS

SHOWN_LOG_ENTRIES = 8


class Batch(NamedTuple):
    """The sequence numbers of the first and the last record of a batch."""

    base_sequence: int
    last_sequence: int


@attrs.frozen
class Call:
    """The name of a decision function and its keyword arguments."""

    function: str
    arguments: Mapping[str, Any]

    @classmethod
    def of(cls, function: str, arguments: Mapping[str, Any]) -> Call:
        """Returns a call with its own copy of the arguments, as plain lists and dictionaries."""
        return cls(function, {name: _plain(name, value) for name, value in arguments.items()})

    @classmethod
    def parse(cls, text: str) -> Call:
        """Parses a call such as `elect_leader(live_replicas=[1], isr=[1], elr=[])`. Raises `ValueError`."""
        try:
            tree = ast.parse(text.strip(), mode="eval").body
        except SyntaxError as error:
            raise ValueError(f"{text!r} is not a function call: {error.msg}") from None
        if not isinstance(tree, ast.Call) or not isinstance(tree.func, ast.Name) or not hasattr(STANDARD_DECISIONS, tree.func.id):
            raise ValueError(f"{text!r} is not a call of a decision function")
        arguments = {keyword.arg or "": ast.literal_eval(keyword.value) for keyword in tree.keywords}
        expected = parameters_of(tree.func.id)
        if tree.args or set(arguments) != set(expected):
            raise ValueError(f"{tree.func.id} takes exactly these keyword arguments: {', '.join(expected)}")
        if "recent_batches" in arguments:
            arguments["recent_batches"] = [Batch(*pair) for pair in arguments["recent_batches"]]
        return cls(tree.func.id, {name: arguments[name] for name in expected})

    def standard_answer(self) -> Any:
        """Returns the answer of the product's own function."""
        return getattr(STANDARD_DECISIONS, self.function)(**self.arguments)

    def __str__(self) -> str:
        return f"{self.function}({', '.join(f'{name}={self._shown(name)}' for name in self.arguments)})"

    def _shown(self, name: str) -> str:
        """Formats an argument. A long log is reduced to its end and to the entries that the other arguments name."""
        value = self.arguments[name]
        if name != "log" or len(value) <= SHOWN_LOG_ENTRIES:
            return repr(value)
        named = (self.arguments.get("prev_log_index", 0), self.arguments.get("commit_index", 0), *self.arguments.get("match_indexes", ()))
        shown = sorted({index + step for index in (*named, len(value) - 2) for step in (0, 1) if index} & set(value))
        parts = [f"{'' if index - 1 in shown else '..., '}{index}: {value[index]}" for index in shown]
        return f"{{{', '.join(parts)}}}"


def parameters_of(function: str) -> list[str]:
    """Returns the parameter names of a decision function."""
    return list(inspect.signature(getattr(STANDARD_DECISIONS, function)).parameters)


def _plain(name: str, value: Any) -> Any:
    if name == "log":  # Students need not know about snapshots: the entries in one get the term of its last entry.
        first = next(iter(value))
        return {0: 0, **dict.fromkeys(range(1, first), value[first]), **value}
    if name == "recent_batches":
        return [Batch(batch.base_sequence, batch.last_sequence) for batch in value]
    if isinstance(value, Mapping):
        return dict(sorted(value.items()))
    if isinstance(value, set | frozenset):
        return sorted(value)
    return list(value) if isinstance(value, list | tuple) else value
