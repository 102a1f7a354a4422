"""Checks the message catalogues, and the formatters of Python and JavaScript."""

from __future__ import annotations

import pickle

import pytest

from raftkafka.base.texts import ENGLISH, FOLDER, LANGUAGES, PLACEHOLDER, catalogue, fill, joined, named, phrase, translate
from tests.trace.viewer_scripts import evaluated

CATALOGUES = sorted(path.stem for path in FOLDER.glob("*.toml"))
each_catalogue = pytest.mark.parametrize("name", CATALOGUES)
ENGLISH_IN_THE_CODE = ("rules.", "invariants.", "faults.", "errors.", "anomalies.", "nodes.other.", "events.named.", "violations.named.")
"""The prefixes of the messages that the code uses with `named`."""

PARTICLES = {
    "이 로": ("n1", "[4, 8]", "파일", "table"),
    "가 로": ("n2", "1 및 4", "리더", "records", ""),
    "이 으로": ("n3", "10", "orders-6", "파티션", "Topic"),
}
FILLED = [
    *(
        ("{x}{이/가} {x}{으로/로}", {"x": value}, value + forms.replace(" ", f" {value}"))
        for forms in PARTICLES
        for value in PARTICLES[forms]
    ),
    ("{count} {count|node|nodes}", {"count": 1}, "1 node"),
    ("{count} {count|node|nodes}", {"count": 0}, "0 nodes"),
    ("{one} and {other}", {"one": "{other}", "other": "$&"}, "{other} and $&"),
]
"""Templates, values and results that both formatters must agree on."""


def placeholders(template: str) -> set[str]:
    """Returns the names of the values that a template shows. A value that only selects a plural form does not count."""
    return {found[1] for found in PLACEHOLDER.finditer(template) if found[2] is None}


@each_catalogue
def test_every_message_has_both_languages_with_the_same_placeholders(name: str) -> None:
    for key, templates in catalogue(name).items():
        if f"{name}.{key}".startswith(ENGLISH_IN_THE_CODE):
            assert tuple(templates) == LANGUAGES[1:], key
        else:
            assert tuple(templates) == LANGUAGES, key
            assert all(each and placeholders(each) == placeholders(templates[ENGLISH]) for each in templates.values()), key


@each_catalogue
def test_templates_have_no_stray_brace_and_no_undecided_particle(name: str) -> None:
    wrong = ("{", "}", "이(가)", "을(를)", "은(는)", "과(와)", "(으)로", "(이)")
    templates = [template for each in catalogue(name).values() for template in each.values()]
    assert [template for template in templates if any(each in PLACEHOLDER.sub("", template) for each in wrong)] == []


def test_python_substitutes_values_plurals_and_particles() -> None:
    assert [fill(template, values) for template, values, _ in FILLED] == [result for _, _, result in FILLED]


@pytest.mark.node
def test_javascript_substitutes_values_plurals_and_particles() -> None:
    assert evaluated("return given.map(([template, values]) => fill(template, values));", FILLED) == [result for _, _, result in FILLED]


def test_phrase_is_an_english_string_that_keeps_its_translation_in_another_process() -> None:
    changing = [1]
    text = joined("; ", [phrase("terminal.answer", answer=phrase("terminal.leader")), changing, named("terminal.none", "{kept}")])
    changing.append(2)
    assert text == "Answer: partition leader; [1]; {kept}"
    assert translate(pickle.loads(pickle.dumps(text)), "ko") == "답: 파티션 리더; [1]; {kept}"  # noqa: S301


def test_english_text_without_an_id_is_not_translated() -> None:
    assert translate("partition leader", "ko") == "partition leader"
