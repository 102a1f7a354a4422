"""Formats any value of a student's program as a short text.

Invariants
- No code of the student runs: no `__repr__`, property, `__getattr__`, `__iter__` or comparison. So formatting cannot change or hang a run.
- The text is the same in every process. It has no memory address, and sets are sorted.
- The text and the work are bounded, however large, deep or cyclic the value is.
"""

from __future__ import annotations

import enum
import types
from collections import deque
from collections.abc import Callable, Iterable, Sequence
from itertools import groupby, islice
from typing import Any

from raftkafka.teaching.labs.projects.interface import Entry, Message, fields_of
from raftkafka.teaching.labs.solution import MODULE

MAX_CHARS, MAX_STRING_CHARS, MAX_INTEGER_BITS = 240, 60, 200
MAX_ITEMS, ITEMS_AT_EACH_END = 6, 2
"""A collection with more than `MAX_ITEMS` items shows only its ends and its length."""
MAX_FIELDS, MAX_DEPTH, MAX_VALUES = 12, 4, 60
MAX_SORTED_SCALARS, MAX_SORTED_OBJECTS = 2_000, 20
"""A larger set shows only its length."""
MAX_LOG_GROUPS = 8
OMITTED = "..."


def value_text(value: object) -> str:
    """Returns a text like `repr(value)`, with at most `MAX_CHARS` characters."""
    return ValueFormatter().text(value)


def fields_text(message: Message) -> str:
    """Returns the fields of a message, such as `term=2, success=True`."""
    return value_text(message).partition("(")[2].removesuffix(")")


def log_text(log: Sequence[Entry]) -> str:
    """Formats a log with one group for each term or epoch, such as `[1: x1..x4 (4) | 3: x9]`."""
    texts = []
    for epoch, entries in groupby(log, key=lambda entry: entry[0]):
        values = [value for _, value in entries]
        if len(values) <= 3:
            texts.append(f"{epoch}: {' '.join(map(_unquoted, values))}")
        else:
            texts.append(f"{epoch}: {_unquoted(values[0])}..{_unquoted(values[-1])} ({len(values)})")
    if len(texts) > MAX_LOG_GROUPS:
        texts = [OMITTED, *texts[-MAX_LOG_GROUPS:]]
    return f"[{' | '.join(texts)}]"


def is_student_object(value: object) -> bool:
    """Returns whether a value is best described by its attributes. An enum member or a collection is not, whatever its class."""
    kind = type(value)
    if kind is types.SimpleNamespace:
        return True
    return is_student_class(kind) and not issubclass(kind, enum.Enum | int | float | str | tuple | list | dict | set | frozenset | deque)


def is_student_class(kind: type) -> bool:
    return kind.__module__ == MODULE


def stored_attributes(value: object) -> dict[str, Any]:
    """Returns what an object stores in its `__dict__` and its `__slots__`, and the variables that its classes hold for it."""
    kind = type(value)
    own: dict[Any, Any] = {}
    shared: dict[str, Any] = {}
    for base in reversed(kind.__mro__[:-1]):
        for name, member in vars(base).items():
            member_type = type(member)
            if member_type is types.FunctionType:
                continue
            if name == "__dict__" and member_type in (types.GetSetDescriptorType, types.MemberDescriptorType):
                own.update(member.__get__(value))
            elif name.startswith("_") and (name.endswith("__") or name == "_abc_impl"):
                continue
            elif member_type is types.MemberDescriptorType:
                try:
                    own[name] = member.__get__(value)
                except AttributeError:  # The slot has no value yet.
                    continue
            elif is_student_class(base) and not name.isupper() and not callable(member) and not hasattr(member_type, "__get__"):
                shared[name] = member
    return {name: member for name, member in (shared | own).items() if type(name) is str and name.isidentifier()}


class ValueFormatter:
    """Formats values. `work` counts the values that it has looked at."""

    def __init__(self) -> None:
        self.work = 0
        self._limit = 0
        self._enclosing: list[int] = []

    def text(self, value: object) -> str:
        """Returns a text like `repr(value)`, with at most `MAX_CHARS` characters."""
        self._limit = self.work + MAX_VALUES
        text = self._text(value)
        return text if len(text) <= MAX_CHARS else text[: MAX_CHARS - len(OMITTED)] + OMITTED

    def _text(self, value: Any) -> str:
        self.work += 1
        scalar = _scalar_text(value)
        if scalar is not None:
            return scalar
        if id(value) in self._enclosing:
            return "<cycle>"
        if len(self._enclosing) >= MAX_DEPTH or self.work > self._limit:
            return OMITTED
        self._enclosing.append(id(value))
        text = self._compound_text(value)
        self._enclosing.pop()
        return text

    def _compound_text(self, value: Any) -> str:
        # `isinstance` would read `__class__`, and `len` or `iter` would call a subclass's method.
        kind = type(value)
        if kind is Message:
            return self._call_text(_unquoted(value.type), fields_of(value).items())
        if issubclass(kind, dict):
            pairs = dict.items(value)
            return _listed("{}", len(pairs), pairs, reversed(pairs), lambda pair: f"{self._text(pair[0])}: {self._text(pair[1])}")
        if issubclass(kind, list):
            return _listed("[]", list.__len__(value), list.__iter__(value), list.__reversed__(value), self._text)
        if issubclass(kind, deque):
            return _listed("[]", deque.__len__(value), deque.__iter__(value), deque.__reversed__(value), self._text)
        if issubclass(kind, tuple):
            items = tuple.__getitem__(value, slice(None))
            return _listed(("(", ",)") if len(items) == 1 else "()", len(items), items, reversed(items), self._text)
        if issubclass(kind, set | frozenset):
            return self._set_text(value)
        if is_student_object(value):
            return self._call_text(kind.__name__, stored_attributes(value).items())
        return f"<{kind.__name__}>"

    def _call_text(self, name: str, fields: Iterable[tuple[str, object]]) -> str:
        shown = list(islice(fields, MAX_FIELDS + 1))
        texts = [f"{field}={self._text(value)}" for field, value in shown[:MAX_FIELDS]]
        return f"{name}({', '.join(texts if len(shown) <= MAX_FIELDS else [*texts, OMITTED])})"

    def _set_text(self, value: Any) -> str:
        base: Any = set if issubclass(type(value), set) else frozenset
        length = base.__len__(value)
        if not length:
            return "set()"
        items = list(base.__iter__(value)) if length <= MAX_SORTED_SCALARS else []
        self.work += len(items) // 10
        if set(map(type, items)) in ({int}, {str}):
            items.sort()
            return _listed("{}", length, items, reversed(items), self._text)
        if length > MAX_SORTED_OBJECTS:
            return f"{{{OMITTED}}} (len {length})"
        # Each item gets the same budget, because otherwise its text would depend on the order of the set.
        budget, texts = (self._limit - self.work) // length, []
        limit = self._limit
        for item in items:
            self._limit = self.work + max(budget, MAX_ITEMS)
            texts.append(self._text(item))
        self._limit = limit
        texts.sort()
        return _listed("{}", length, texts, reversed(texts), str)


def _listed(brackets: Sequence[str], length: int, forward: Iterable[Any], backward: Iterable[Any], text: Callable[[Any], str]) -> str:
    if length <= MAX_ITEMS:
        return f"{brackets[0]}{', '.join(map(text, forward))}{brackets[1]}"
    first = [text(item) for item in islice(forward, ITEMS_AT_EACH_END)]
    last = [text(item) for item in islice(backward, ITEMS_AT_EACH_END)]
    return f"{brackets[0]}{', '.join([*first, OMITTED, *reversed(last)])}{brackets[1]} (len {length})"


def _scalar_text(value: Any) -> str | None:
    """Returns the text of a value that has no parts, or None for any other value."""
    kind = type(value)
    if value is None or kind is bool or kind is range:
        return repr(value)
    if kind is list or kind is dict or kind is tuple or kind is Message:
        return None
    if kind is not int and issubclass(kind, enum.Enum):
        return f"{kind.__name__}.{object.__getattribute__(value, '_name_')}"
    if issubclass(kind, int):
        return int.__repr__(value) if int.bit_length(value) <= MAX_INTEGER_BITS else "<huge int>"
    if issubclass(kind, float):
        return float.__repr__(value)
    if issubclass(kind, str | bytes):
        base: Any = str if issubclass(kind, str) else bytes
        start = repr(base.__getitem__(value, slice(MAX_STRING_CHARS)))
        return start if base.__len__(value) <= MAX_STRING_CHARS else start + OMITTED
    function = value.__func__ if kind is types.MethodType else value
    if type(function) is types.FunctionType:
        return f"<function {function.__name__}>"
    return f"<class {value.__name__}>" if issubclass(kind, type) else None


def _unquoted(value: object) -> str:
    return value_text(value).strip("'")
