"""Defines and registers invariants. An invariant is a function with an id that raises `Violation` when its condition does not hold.

To add one, write a small function over views and memories that returns a `Breach` or None, and decorate it with `@invariant(id, name)`. Its
docstring is parsed into three parts: the first paragraph states the invariant, `Hazard:` says what goes wrong without it, and `Source:`
cites its origin. Other paragraphs before `Hazard:` are only for readers of the code.
"""

from __future__ import annotations

import functools
import inspect
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from typing import ParamSpec

import attrs

from raftkafka.simulation.world import Violation

P = ParamSpec("P")


@attrs.frozen
class Breach:
    """Describes a violation with one sentence and short descriptions of the two conflicting states."""

    text: str
    before: str = ""
    after: str = ""


@attrs.frozen(kw_only=True)
class Invariant:
    """A registered invariant. `check` takes the arguments of the decorated function, and raises `Violation`."""

    id: str
    name: str
    statement: str
    hazard: str
    source: str
    check: Callable[..., None]

    @property
    def title(self) -> str:
        return f"{self.id} {self.name}"


INVARIANTS: dict[str, Invariant] = {}
"""All invariants by id, in declaration order."""


_silent: set[str] = set()


@contextmanager
def silenced(ids: Iterable[str]) -> Iterator[None]:
    """Ignores violations of these invariants within the context. The state is global, so a process can run only one
    simulation at a time.
    """
    _silent.update(ids)
    try:
        yield
    finally:
        _silent.clear()


def invariant(invariant_id: str, name: str) -> Callable[[Callable[P, Breach | None]], Callable[P, None]]:
    """Registers an invariant. The decorated function raises `Violation` instead of returning a `Breach`."""
    title = f"{invariant_id} {name}"

    def declare(check: Callable[P, Breach | None]) -> Callable[P, None]:
        @functools.wraps(check)
        def demand(*args: P.args, **kwargs: P.kwargs) -> None:
            breach = check(*args, **kwargs)
            if breach is not None and invariant_id not in _silent:
                raise Violation(breach.text, invariant=title, before=breach.before, after=breach.after)

        assert invariant_id not in INVARIANTS, f"{invariant_id} is declared twice"
        statement, hazard, source = _parts_of(inspect.getdoc(check) or "")
        INVARIANTS[invariant_id] = Invariant(id=invariant_id, name=name, statement=statement, hazard=hazard, source=source, check=demand)
        return demand

    return declare


def _parts_of(docstring: str) -> tuple[str, str, str]:
    """Splits a docstring into the statement, the hazard and the source."""
    before, _, rest = docstring.partition("Hazard:")
    statement = before.partition("\n\n")[0]
    hazard, _, source = rest.partition("Source:")
    statement, hazard, source = (" ".join(part.split()) for part in (statement, hazard, source))
    assert statement and hazard and source, f"an invariant's docstring lacks a part: {docstring!r}"
    return statement, hazard, source
