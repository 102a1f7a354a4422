"""Plays every built-in lesson, which checks its statements about the state of the cluster, and checks the course as a whole."""

from __future__ import annotations

import gzip
import json
import re
import sys
from collections.abc import Iterator
from pathlib import Path
from types import CodeType, FrameType

import attrs
import pytest

from raftkafka.base.texts import LANGUAGES
from raftkafka.teaching.course import course, find_lesson
from raftkafka.teaching.director import play, run_of
from raftkafka.teaching.expressions import PLACEHOLDER
from raftkafka.teaching.lesson_notices import notices_of
from raftkafka.teaching.lessons import Lesson, Text, Verb
from raftkafka.teaching.site.recordings import write_recording
from raftkafka.teaching.source_links import source_link
from tests.trace.viewer_scripts import HANGUL

pytestmark = pytest.mark.essential

LESSONS = course()
each_lesson = pytest.mark.parametrize("lesson", LESSONS, ids=lambda lesson: lesson.name)
LISTED = ("fault", "machine", "election", "leader", "isr", "log", "broker", "client", "VIOLATION")
"""The event categories that the viewer lists."""
MAX_RECORDING_BYTES = 200_000
"""The share of a recording in the 1 MB that a lesson may download."""
NUMBERED = "leader acks vote epochs truncation isr full-disk lost-disk slow-network groups idempotence majority"
TERMS = ("producer", "consumer", "topic", "controller", "Raft", "quorum", "high watermark", "leader epoch", "commitIndex", "heartbeat")


def texts_of(lesson: Lesson) -> Iterator[Text]:
    """Yields the texts of a lesson in reading order, from its first run on."""
    for part in lesson.parts:
        yield part.text
        for step in part.steps:
            if step.prediction is not None:
                yield step.prediction.question
            yield step.caption
            yield step.text
        yield part.closing
    yield lesson.answer


@pytest.mark.slow
@each_lesson
def test_lesson_matches_its_runs_and_executes_the_functions_that_it_links_to(lesson: Lesson, tmp_path: Path) -> None:
    uncalled: set[CodeType] = {source_link(reference).function.__code__ for reference in lesson.code}
    assert uncalled
    assert notices_of(lesson) == []
    previous = sys.getprofile()

    def on_call(frame: FrameType, event: str, argument: object) -> None:
        uncalled.discard(frame.f_code)
        if not uncalled:
            sys.setprofile(previous)

    for part in lesson.parts:
        played = play(part)
        sys.setprofile(on_call)
        try:
            recording = (tmp_path / write_recording(tmp_path, played.script)).read_bytes()
        finally:
            sys.setprofile(previous)
        assert len(recording) < MAX_RECORDING_BYTES
        _, trace, _ = json.loads(gzip.decompress(recording))
        assert trace["end_us"] >= played.steps[-1].at_us
        texts = trace["texts"]
        korean = trace["translations"]["ko"]["texts"]
        listed = {text for _, _, what, _, text in trace["events"] if texts[what] in LISTED}
        assert [texts[text] for text in listed if not HANGUL.search(korean[text] or "")] == []
    assert uncalled == set()


@pytest.mark.sweep
def test_lessons_do_not_depend_on_their_seeds() -> None:
    for part in (part for lesson in LESSONS for part in lesson.parts):
        play(attrs.evolve(part, script=attrs.evolve(part.script, seed=106)))


@pytest.mark.slow
def test_verdict_counts_as_many_lost_records_as_the_lesson() -> None:
    played = play(find_lesson(LESSONS, "acks").parts[0])
    assert played.closing["en"].startswith(f"{run_of(played.script).run().allowed_losses} acknowledged records are lost")


@each_lesson
def test_every_run_asks_for_a_prediction_and_checks_the_result(lesson: Lesson) -> None:
    for part in lesson.parts:
        predicted = [step for step in part.steps if step.prediction is not None]
        assert predicted
        assert part.steps[0].prediction is None, "the student sees the situation first"
        assert all(any(each.verb is Verb.CHECK for each in step.instructions) for step in predicted)
        assert part.script.plan.faults == (), "faults follow conditions, not times"


@each_lesson
def test_lesson_is_translated_with_the_same_values(lesson: Lesson) -> None:
    for text in (lesson.ask, lesson.unit, *texts_of(lesson)):
        english, korean = (text[language] for language in LANGUAGES)
        assert bool(HANGUL.search(korean)) == bool(english)
        assert {found[1] for found in PLACEHOLDER.finditer(korean)} == {found[1] for found in PLACEHOLDER.finditer(english)}
        assert korean.count("**") == english.count("**")
        assert not re.search(r"\}(이|가|은|는|을|를|과|와|로|으로) ", korean), "a particle after a value must be computed"


@each_lesson
def test_lesson_says_how_apache_kafka_differs(lesson: Lesson) -> None:
    """Every lesson has a shorter timeout, a faster failover or another kind of Raft than Apache Kafka."""
    assert any(all("Apache Kafka" in text for text in part.closing.values()) for part in lesson.parts)


@pytest.mark.slow
def test_slow_follower_is_removed_by_the_lag_check_that_apache_kafka_has_too() -> None:
    (part,) = find_lesson(LESSONS, "slow-network").parts
    config = run_of(part.script).cluster.configs[1]
    assert config.follower_silence_ms > 2 * config.replica_lag_time_max_ms


@pytest.mark.parametrize("term", TERMS)
def test_term_is_introduced_once(term: str) -> None:
    course_text = " ".join(text["en"] for lesson in LESSONS for text in texts_of(lesson))
    assert course_text.count(f"**{term}**") == 1


def test_numbers_keep_their_lessons() -> None:
    assert [find_lesson(LESSONS, str(number)).name for number in range(1, 13)] == NUMBERED.split()
    assert len(LESSONS) == 17
