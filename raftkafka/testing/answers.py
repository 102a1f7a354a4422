"""What brokers are told to answer on purpose, as the one who told them holds it."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from types import TracebackType


class Purpose:
    """An order in force, until it was carried out as often as was asked, or is withdrawn; `with` withdraws it at the end."""

    def __init__(self, *, tally: Path, skip: int, times: int | None, withdraw: Callable[[], None]) -> None:
        self._tally = tally
        self._skip = skip
        self._times = times
        self._withdraw = withdraw

    @property
    def count(self) -> int:
        """How often it was carried out."""
        fitted = self._tally.stat().st_size if self._tally.exists() else 0
        count = max(0, fitted - self._skip)
        return count if self._times is None else min(count, self._times)

    def withdraw(self) -> None:
        """From now on the brokers answer as usual."""
        self._withdraw()

    def __enter__(self) -> Purpose:
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None) -> None:
        self.withdraw()
