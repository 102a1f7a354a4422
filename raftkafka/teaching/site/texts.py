"""The static data of the site: the safety rules that can be disabled, and the lesson texts that are shown before a run."""

from __future__ import annotations

from typing import Any

from raftkafka.base.rules import Rule
from raftkafka.simulation.trace_recorder import describe_rule
from raftkafka.teaching.lessons import LANGUAGES, Lesson, lessons


def page_data() -> dict[str, Any]:
    """Returns the data in JSON-serializable form."""
    return {
        "rules": [describe_rule(rule) for rule in Rule],
        "lessons": {language: [_opening(lesson) for lesson in lessons(language)] for language in LANGUAGES},
    }


def _opening(lesson: Lesson) -> dict[str, Any]:
    return {"title": lesson.title, "ask": lesson.ask, "parts": [{"title": part.title, "text": part.text} for part in lesson.parts]}
