"""Decides which file counts for each student and lab, and what else a lecturer should know about a student."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from raftkafka.base.texts import say
from raftkafka.teaching.labs.namesakes import AMBIGUOUS, Namesakes
from raftkafka.teaching.labs.report import Report
from raftkafka.teaching.labs.students import Student
from raftkafka.teaching.labs.submissions import HandedIn, Submission


class Gradebook:
    """The reports of a class. Without `assigned` labs, every lab counts that any student has handed in."""

    def __init__(self, handed_in: HandedIn, reports: Mapping[Submission, Report], assigned: Sequence[str], language: str) -> None:
        self._handed_in = handed_in
        self.language = language
        self.reports = {each: reports[each] for each in handed_in.submissions}
        self.labs = assigned or sorted({each.lab for each in reports if each.lab})
        self.by_student: dict[Student, list[Submission]] = {}
        for each in handed_in.submissions:
            self.by_student.setdefault(each.student, []).append(each)
        self.namesakes = Namesakes(handed_in, language)

    def counted(self, student: Student, lab: str) -> Submission | None:
        """Returns the student's best file for a lab. The names in an export do not say reliably which file is the last."""
        files = [each for each in self.by_student[student] if each.lab == lab and lab in self.labs]
        return max(files, key=lambda each: (self.reports[each].score, self.reports[each].passed, not each.is_late), default=None)

    def scores(self, student: Student) -> dict[str, int | None]:
        """Returns the score for each lab, or None if the student has no file for it."""
        return {lab: None if (file := self.counted(student, lab)) is None else self.reports[file].score for lab in self.labs}

    def total(self, student: Student) -> int | None:
        """Returns the sum of the scores. It is None, and not 0, for a student whose only files may be a namesake's."""
        if all(not each.file and self.reports[each].status == AMBIGUOUS for each in self.by_student[student]):
            return None
        return sum(filter(None, self.scores(student).values()))

    def notes(self, student: Student) -> Iterator[str]:
        """Yields a sentence about everything that the scores do not show."""
        if student in self._handed_in.unlisted:
            yield say("labs.unlisted", self.language, student=student.name)
        yield from self.namesakes.doubts_about(student)
        for each in self.by_student[student]:
            report = self.reports[each]
            if not each.file:
                if report.status != AMBIGUOUS:
                    yield each.problem
                return
            if each is not self.counted(student, each.lab):
                yield say("labs.not-counted", self.language, file=each.file, status=report.status, score=report.score)
                continue
            if each.is_late:
                yield say("labs.late", self.language, file=each.file)
            if report.status not in ("passed", "failed", AMBIGUOUS):
                yield f"{each.lab}: {report.status}"
        yield from (say("labs.ignored", self.language, file=file) for owner, file in self._handed_in.ignored if owner == student)
