"""A pytest plugin that prints each failure when it happens. The usual report comes last, so a run that times out would name none."""

from __future__ import annotations

import pytest

_LINE_COUNT = 15


class EarlyFailures:
    """Prints the name of a failed test and the end of its traceback. Only the main process of a parallel run does that."""

    def __init__(self, config: pytest.Config) -> None:
        self._config = config

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        terminal = self._config.pluginmanager.get_plugin("terminalreporter")
        if report.failed and terminal is not None and self._config.pluginmanager.has_plugin("dsession"):
            lines = report.longreprtext.splitlines()[-_LINE_COUNT:]
            terminal.write("\n".join(["", f"{report.nodeid} has failed:", *lines, ""]), flush=True)
