"""Names students who share a name, and marks the grades that cannot be assigned to one of them."""

from __future__ import annotations

from collections import Counter

import attrs

from raftkafka.base.printable import printable_lines
from raftkafka.base.texts import say
from raftkafka.teaching.labs.report import Report
from raftkafka.teaching.labs.students import Student
from raftkafka.teaching.labs.submissions import HandedIn, Submission

AMBIGUOUS = "ambiguous"


class Namesakes:
    """The students of a class, and the files whose authors are ambiguous."""

    def __init__(self, handed_in: HandedIn, language: str) -> None:
        self._handed_in = handed_in
        self._language = language
        self._name_counts = Counter(student.name for student in {submission.student for submission in handed_in.submissions})

    def name_of(self, student: Student) -> str:
        """Returns a student's name. If a classmate has the same name, the id or the line in the roster follows it."""
        if self._name_counts[student.name] < 2 or not (student.id or student.roster_line):
            return student.name
        return f"{student.name} ({student.id or say('labs.roster-line', self._language, line=student.roster_line)})"

    def doubts_about(self, student: Student) -> list[str]:
        """Returns a sentence for an ambiguous author, or for a student in the roster whom such an author may be."""
        if candidates := self._handed_in.ambiguous.get(student):
            students = ", ".join(map(self.name_of, candidates))
            return [say("labs.ambiguous-author", self._language, author=self.name_of(student), students=students)]
        files = [submission.file for submission in self._handed_in.submissions if student in submission.candidates]
        files += [file for owner, file in self._handed_in.ignored if owner and student in self._handed_in.ambiguous.get(owner, ())]
        return [say("labs.ambiguous-student", self._language, files=", ".join(files))] if files else []

    def reviewed(self, submission: Submission, report: Report) -> Report:
        """Marks a file that may be one of several students', and a student who may have handed it in. The file keeps its score."""
        if submission.candidates:
            sentences = [*self.doubts_about(submission.student), say("labs.own-status", self._language, status=report.status)]
            summary = printable_lines(" ".join([*sentences, report.summary]).strip())
            return attrs.evolve(report, status=AMBIGUOUS, summary=summary)
        if submission.file or submission.student in self._handed_in.ambiguous:
            return report
        summary = printable_lines(" ".join(self.doubts_about(submission.student)))
        return attrs.evolve(report, status=AMBIGUOUS, summary=summary, text=summary) if summary else report
