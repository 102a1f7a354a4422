"""Interprets what an input command prints. Each accepted input has one line, in one of these forms:

    ID [key=KEY]
    ID MADE_ID [key=KEY]
    MADE_ID [key=KEY]

ID is an id that the run gave to the command, and MADE_ID is the id that the service made for it.

Commands also print other things, such as response bodies and log lines. If such a line were taken for a report, the run would call an
input lost that never existed. The rules are therefore strict: ignoring a real report only leaves the outcome of one input unknown.
"""

from __future__ import annotations

import re
from collections.abc import Callable

from jepsen_like.application.inputs.ids import MIN_ID_LENGTH, VALID_ID
from jepsen_like.application.inputs.ledger import Ledger
from jepsen_like.application.inputs.settings import InputRecord
from jepsen_like.application.inputs.source import FeedError
from jepsen_like.application.inputs.templates import ID_LENGTH

_REPORT = re.compile(r"(?P<first>\S+)(?:\s+(?!key=)(?P<second>\S+))?(?:\s+key=(?P<key>.*))?")
_TIME_OR_ADDRESS = re.compile(r"[0-9][.:][0-9]|^[0-9]{4}-[0-9]{2}-[0-9]{2}$")
"""Matches a time, a date, a decimal number, a version or an IP address."""
_SHORT_ID = re.compile(rf"(?=.*[0-9])[A-Za-z0-9_-]{{1,{MIN_ID_LENGTH - 1}}}")
_FORMS = "A report is a line with only ID, ID MADE_ID or MADE_ID. A made id has at least six characters, of which one is a digit"
_QUOTED_LENGTH = 120
_MAX_UNMATCHED_WITH_DUPLICATES = 10
"""A few lines with only a made id can be other output. More of them show that the command reports in this form."""


class ReportReader:
    """Enters the reports of an input command into the ledger. It passes every other line to `log`."""

    def __init__(self, ledger: Ledger, *, log: Callable[[str], None], has_duplicates: bool) -> None:
        self.has_reports = False
        self.last_ignored: str | None = None
        """A clause that quotes the latest line that was not a report, and says what a report is."""
        self._ledger = ledger
        self._log = log
        self._has_duplicates = has_duplicates
        self._reports_sent_ids = False
        self._sent_ids_by_made_id: dict[str, str] = {}
        self._unmatched_ids: set[str] = set()

    def read(self, line: str) -> None:
        """Handles one line. Raises `FeedError` for a report that the run cannot check."""
        text = line.strip()
        if not text:
            return
        if self._accept(text):
            self.has_reports = True
        else:
            self._log(line)
            self.last_ignored = f"it printed {text[:_QUOTED_LENGTH]!r}, which is not a report. {_FORMS}"

    def _accept(self, text: str) -> bool:
        """Enters a line into the ledger if it is a report. Returns whether it is one."""
        report = _REPORT.fullmatch(text)
        if report is None:
            return False
        if self._ledger.has_sent(report["first"]):
            return self._accept_sent_id(report["first"], made_id=report["second"], key=report["key"])
        if report["second"] is None:
            return self._accept_made_id(report["first"], key=report["key"])
        return False

    def _accept_sent_id(self, sent_id: str, *, made_id: str | None, key: str | None) -> bool:
        """Accepts an input that was reported as ID or as ID MADE_ID. Returns false if the second word cannot be a made id.

        Such a report also shows that the earlier lines which looked like a lone made id were other output, so they are withdrawn.
        """
        if made_id is not None and _SHORT_ID.fullmatch(made_id):
            raise FeedError(
                f"the input command reported the made id {made_id!r} for {sent_id}, which is too short to be recognized in the output. "
                f"A made id needs at least six characters. Let the service's ids start at 100000, or report only the id from the run"
            )
        if made_id is not None and not _is_made_id(made_id):
            return False
        # A command that reports the run's ids does so for every input, so a line without one is other output.
        self._reports_sent_ids = True
        for withdrawn_id in self._ledger.withdraw_unmatched():
            self._log(withdrawn_id)
        if made_id is None:
            self._ledger.accept(sent_id, key=key)
        else:
            self._accept_pair(sent_id, made_id=made_id, key=key)
        return True

    def _accept_pair(self, sent_id: str, *, made_id: str, key: str | None) -> None:
        """Accepts an input under its made id. If the service has made several ids for one input, each is an input of its own."""
        earlier_sent_id = self._sent_ids_by_made_id.get(made_id.lower())
        if earlier_sent_id == sent_id:
            return
        if earlier_sent_id is not None:
            raise FeedError(
                f"the input command reported the made id {made_id!r} for both {earlier_sent_id} and {sent_id}. "
                f"Each input needs its own id, because the output of one would hide the loss of the other"
            )
        self._sent_ids_by_made_id[made_id.lower()] = sent_id
        if self._ledger.is_accepted(sent_id):
            self._ledger.add(InputRecord(made_id))
            self._ledger.accept(made_id, made_id=made_id, key=key)
        else:
            self._ledger.accept(sent_id, made_id=made_id, key=key)

    def _accept_made_id(self, made_id: str, *, key: str | None) -> bool:
        """Handles the form MADE_ID."""
        # A response body without a line break, such as "OK", runs into the id that is printed after it.
        ends_with_sent_id = self._ledger.has_sent(made_id[-ID_LENGTH:])
        if self._reports_sent_ids or ends_with_sent_id or not _is_made_id(made_id):
            return False
        self._unmatched_ids.add(made_id)
        self._ledger.accept_unmatched(made_id, key=key)
        if self._has_duplicates and len(self._unmatched_ids) > _MAX_UNMATCHED_WITH_DUPLICATES:
            raise FeedError("--input-duplicates must know which ids were accepted, so the input command must print ID MADE_ID")
        return True


def _is_made_id(word: str) -> bool:
    """Returns whether a word can be an id. A word without a digit, such as "failed" or "Accepted", is a message."""
    has_digit = any(character.isdigit() for character in word)
    return VALID_ID.fullmatch(word) is not None and has_digit and not _TIME_OR_ADDRESS.search(word)
