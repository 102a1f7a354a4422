"""Runs the trial of each remedy in each library. Select some with `-k`, for example `-k "sarama and reset"`.

The frameworks take the most CPU time, so they run only with ADVICE_FRAMEWORKS=1, which `make chaos-advice` sets. That target then
runs the trials again with ADVICE_PREVIOUS=1, which selects the previous major version of each library.
"""

from __future__ import annotations

import os
import shutil
from collections.abc import Callable

import pytest

from jepsen_like.application.libraries import REMEDIES, framework_of, libraries_of
from tests.advice.bench import Session
from tests.advice.previous_versions import PREVIOUS_DRIVER_OF, UNAVAILABLE
from tests.advice.programs import DRIVER_OF
from tests.advice.test_table import needs_trial
from tests.advice.trials import TRIALS

pytestmark = [pytest.mark.cluster, pytest.mark.slow, pytest.mark.long]

FRAMEWORKS = ("spring", "kafka-streams", "kafka-connect")
SAMPLED_LIBRARY = "librdkafka"
IS_PREVIOUS = os.environ.get("ADVICE_PREVIOUS") == "1"
TRIED_DRIVERS = PREVIOUS_DRIVER_OF if IS_PREVIOUS else DRIVER_OF


def cases() -> list[object]:
    found = []
    for library, driver in TRIED_DRIVERS.items():
        if library in FRAMEWORKS and os.environ.get("ADVICE_FRAMEWORKS") != "1":
            continue
        marks = [getattr(pytest.mark, driver.toolchain)] if driver.toolchain else []
        if library != SAMPLED_LIBRARY:
            marks.append(pytest.mark.sweep)
        for remedy, lines in REMEDIES.items():
            if library in lines and needs_trial(lines[library]) and not (IS_PREVIOUS and (library, remedy) in UNAVAILABLE):
                found.append(pytest.param(library, remedy, marks=marks, id=f"{library}-{remedy}"))
    return found


def needs_java(library: str) -> bool:
    return DRIVER_OF[library].toolchain == "java"


@pytest.fixture(scope="module")
def session_of(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Callable[[str], Session]:
    """Returns the session of a library. The selected trials form two sessions, because another worker may run those that need Java."""
    sessions: dict[bool, Session] = {}

    def start(with_java: bool) -> Session:
        trials = {}
        for item in request.session.items:
            if getattr(item, "function", None) is not test_advice_has_its_effect:
                continue
            library = item.callspec.params["library"]
            remedy = item.callspec.params["remedy"]
            toolchain = DRIVER_OF[library].toolchain
            if needs_java(library) == with_java and (toolchain is None or shutil.which(toolchain)):
                trials[library, remedy] = TRIALS[remedy]
        return Session(trials, tmp_path_factory.mktemp("advice"), TRIED_DRIVERS)

    def session_of(library: str) -> Session:
        with_java = needs_java(library)
        if with_java not in sessions:
            sessions[with_java] = start(with_java)
        return sessions[with_java]

    return session_of


@pytest.mark.parametrize(("library", "remedy"), cases())
def test_advice_has_its_effect(library: str, remedy: str, session_of: Callable[[str], Session]) -> None:
    session = session_of(library)
    session.check(library, remedy)

    # A report would show this advice for the trial's clients.
    seen = session.seen_of(library)
    for job in session.benches[library, remedy].jobs:
        for client in {job.producer_id, job.consumer_id} & seen.clients.keys():
            if library in FRAMEWORKS:
                assert framework_of(seen, client) == library
            else:
                assert library in libraries_of(seen, client)
