"""The ids in what an output command has printed. A command prints all its records each time, but only the new lines are searched."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from itertools import count

from jepsen_like.application.inputs.ids import IdFinder
from jepsen_like.application.outputs.appearances import Appearance, Position


class Printout(Mapping[str, Sequence[Appearance]]):
    """The appearances of each id in one run of a command. It never changes, so any thread may read it.

    A line is known by its hash, because a command may print its lines in another order each time.
    """

    def __init__(self, output: str, first_seen_s: Mapping[str, float]) -> None:
        self.changed_ids: set[str] = set()
        """The ids that may have other lines than in the previous printout."""
        self._output = output
        self._first_seen_s = first_seen_s
        self._last_numbers: dict[int, int] = {}
        self._earlier_numbers: dict[int, list[int]] = {}
        """The other numbers of each line that was printed several times."""
        self._counts: dict[int, dict[str, tuple[int, int]]] = {}
        """The ids of each line, each with its rank and how often the line contains it."""
        self._lines: dict[str, tuple[int, ...]] = {}
        """The lines of each id."""
        self._unsettled_s: dict[int, float] = {}
        """When each line was first printed that may contain an id which the finder does not know yet."""

    def __getitem__(self, record_id: str) -> list[Appearance]:
        appearances = []
        for line in self._lines[record_id]:
            rank, occurrences = self._counts[line][record_id]
            for number in (*self._earlier_numbers.get(line, ()), self._last_numbers[line]):
                at_s = self._first_seen_s[record_id]
                appearances.append(Appearance(self._output, None, Position(number, rank), occurrences, line, at_s))
        return sorted(appearances, key=lambda appearance: appearance.position)

    def __contains__(self, record_id: object) -> bool:
        return record_id in self._lines

    def __iter__(self) -> Iterator[str]:
        return iter(self._lines)

    def __len__(self) -> int:
        return len(self._lines)

    def followed_by(self, texts: Sequence[bytes], finder: IdFinder, *, now_s: float, late_report_s: float) -> Printout:
        """Returns the next printout, which has these lines.

        If an input command may report an id late, a line is searched again for `late_report_s`, and for as long as it has no id.
        """
        new = Printout(self._output, self._first_seen_s)
        new._number(list(map(hash, map(bytes.strip, texts))))
        new._counts = self._counts.copy()
        new._lines = self._lines.copy()
        for line in (self._last_numbers.keys() - new._last_numbers.keys()) | self._unsettled_s.keys():
            new._remove(line)
        for line in sorted(new._last_numbers.keys() - new._counts.keys(), key=new._last_numbers.__getitem__):
            counts = finder.count(texts[new._last_numbers[line] - 1])
            new._add(line, counts)
            printed_s = self._unsettled_s.get(line, now_s)
            if late_report_s and (not counts or now_s < printed_s + late_report_s):
                new._unsettled_s[line] = printed_s
        for line in self._earlier_numbers.keys() | new._earlier_numbers.keys():
            if len(self._earlier_numbers.get(line, ())) != len(new._earlier_numbers.get(line, ())):
                new.changed_ids.update(new._counts.get(line, ()))
        return new

    def _number(self, lines: Sequence[int]) -> None:
        self._last_numbers = dict(zip(lines, count(1)))
        if len(self._last_numbers) < len(lines):
            for number in sorted(set(range(1, len(lines) + 1)).difference(self._last_numbers.values())):
                self._earlier_numbers.setdefault(lines[number - 1], []).append(number)

    def _add(self, line: int, counts: Mapping[str, int]) -> None:
        self._counts[line] = {record_id: (rank, occurrences) for rank, (record_id, occurrences) in enumerate(counts.items())}
        for record_id in counts:
            self._lines[record_id] = (*self._lines.get(record_id, ()), line)
            self.changed_ids.add(record_id)

    def _remove(self, line: int) -> None:
        for record_id in self._counts.pop(line):
            if others := tuple(other for other in self._lines.pop(record_id) if other != line):
                self._lines[record_id] = others
            self.changed_ids.add(record_id)
