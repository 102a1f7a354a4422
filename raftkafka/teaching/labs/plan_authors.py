"""Decides whether the name in a fault plan is that of the student who handed it in.

A student types that name, whereas Moodle and Canvas name the file after the student's account. The two can differ without any copying,
for example if one is a student number or is written in Korean.
"""

from __future__ import annotations

from collections.abc import Sequence

import attrs

from raftkafka.base.printable import printable_lines
from raftkafka.base.texts import say
from raftkafka.teaching.fault_plans import student_of
from raftkafka.teaching.labs.product_use import flagged
from raftkafka.teaching.labs.report import Report
from raftkafka.teaching.labs.students import is_clearly_other_name, is_same_name
from raftkafka.teaching.labs.submissions import FAULT_PLAN, Submission

UNVERIFIED = "unverified"


class PlanAuthors:
    """The students of a class, and the names in their plans."""

    def __init__(self, submissions: Sequence[Submission]) -> None:
        self._students = {each.student for each in submissions}
        names = {each: student_of(each.source or "") for each in submissions if each.lab == FAULT_PLAN}
        self._other_names = {each: name for each, name in names.items() if name is not None and not each.student.is_called(name)}
        """The name in each plan that does not name the student who handed it in."""

    def required_name(self, submission: Submission) -> str | None:
        """Returns the student's name if the plan must fail as a copy, and otherwise None.

        It is a copy if it names another person. Without an account, the lecturer has named the file, and the plan must have that name.
        """
        name, student = self._other_names.get(submission), submission.student
        if name is None or any(candidate.is_called(name) for candidate in submission.candidates):
            return None
        is_copy = not student.id or is_clearly_other_name(name, student.name) or any(each.is_called(name) for each in self._students)
        return student.name if is_copy else None

    def reviewed(self, submission: Submission, report: Report, language: str) -> Report:
        """Marks a correct plan with a name that no student has. It keeps its score unless another student has used that name too."""
        name = self._other_names.get(submission)
        if name is None or not report.passed:
            return report
        if any(each.student != submission.student and is_same_name(name, other) for each, other in self._other_names.items()):
            return flagged(report, say("labs.plan-shared", language, named=repr(name)), language)
        summary = printable_lines(say("labs.plan-unverified", language, named=repr(name), student=repr(submission.student.name)))
        return attrs.evolve(report, status=UNVERIFIED, summary=summary, text=f"{summary}\n\n{report.text}")
