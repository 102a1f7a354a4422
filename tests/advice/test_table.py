"""Tests, without running a library, that no piece of advice escapes its trial."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from jepsen_like.application.libraries import LIBRARIES, REMEDIES, Advice
from raftkafka.cluster.apache_kafka import KAFKA_VERSION
from tests.advice.previous_versions import VERSIONS
from tests.advice.programs import APPLICATIONS, DRIVER_OF, DRIVERS, ROOT
from tests.advice.trials import TRIALS

CODE = re.compile(r"`([^`]*)`")
LOOKS_LIKE_CODE = re.compile(r"\w[._=(]\w|\w\(|[a-z][A-Z]")


def needs_trial(advice: Advice) -> bool:
    """Whether advice has settings or code. The rest only says what a library cannot do, or does by itself."""
    return bool(advice.settings or CODE.search(advice.text))


def pattern_of(code: str) -> str:
    """Returns a pattern for source without white space. "()" and "..." stand for any arguments, except in Go's `records...`."""
    escaped = re.escape(re.sub(r"\s", "", code))
    return re.sub(r"(?<=\\\()(?=\\\))|(?<=[(,])\\\.\\\.\\\.", ".{0,80}", escaped)


def test_every_remedy_has_a_trial_and_every_library_a_driver() -> None:
    assert TRIALS.keys() == REMEDIES.keys()
    assert DRIVER_OF.keys() == LIBRARIES.keys()


@pytest.mark.parametrize("library", LIBRARIES)
def test_the_driver_contains_the_advised_code(library: str) -> None:
    source = re.sub(r"\s", "", (DRIVERS / DRIVER_OF[library].source).read_text())
    texts = [lines[library].text for lines in REMEDIES.values() if library in lines]
    advised = [code for text in texts for code in CODE.findall(text)]
    assert [code for code in advised if not re.search(pattern_of(code), source)] == []


@pytest.mark.parametrize("library", LIBRARIES)
def test_the_prose_names_no_setting_or_method(library: str) -> None:
    prose = [CODE.sub(" ", lines[library].text) for lines in REMEDIES.values() if library in lines]
    assert [text for text in prose if LOOKS_LIKE_CODE.search(text)] == []


@pytest.mark.parametrize("library", LIBRARIES)
def test_the_driver_applies_the_settings_of_every_place(library: str) -> None:
    places = {place for lines in REMEDIES.values() if library in lines for place in lines[library].settings}
    path = DRIVERS / DRIVER_OF[library].source
    # The settings of a Go driver are applied by generated code.
    source = Path(__file__).with_name("programs.py").read_text() if path.suffix == ".go" else path.read_text()
    assert [place for place in places if f'"{place}"' not in source] == []


def test_the_manual_has_the_versions_that_are_tried() -> None:
    manual = (ROOT / "docs" / "chaos" / "advice.md").read_text()
    versions = [
        KAFKA_VERSION,
        *re.findall(r"(?:sarama|kafka-go|franz-go) v(\S+)", (APPLICATIONS / "go.mod").read_text()),
        *re.findall(r'"kafkajs": "([^"]+)"', (APPLICATIONS / "package.json").read_text()),
        *re.findall(r"starter-kafka</artifactId><version>([^<]+)", (DRIVERS / "spring-pom.xml").read_text()),
        *re.findall(r"^(?:confluent-kafka|kafka-python|aiokafka)==(\S+)", (ROOT / "requirements.lock").read_text(), re.MULTILINE),
    ]
    assert len(versions) == 9
    assert [version for version in (*versions, *VERSIONS) if version not in manual] == []
