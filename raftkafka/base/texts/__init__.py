"""Messages in English and Korean, by id. The id `labs.score` names the entry `score` of the catalogue `labs.toml` in this folder.

An entry has a template for each language. The Korean is model-translated. `fill` here and in `trace/viewer/format.js` substitute:

    {name}              a value
    {count|node|nodes}  the singular or the plural, depending on a value
    {name}{이/가}        a value and the form of a Korean particle that matches it

An entry has no English template if the code defines that text, such as the statement of an invariant (see `named`).
"""

from __future__ import annotations

import functools
import re
import tomllib
from collections.abc import Iterable, Mapping
from pathlib import Path

ENGLISH = "en"
LANGUAGES = (ENGLISH, "ko")
FOLDER = Path(__file__).parent
PLACEHOLDER = re.compile(r"\{(\w+)(?:\|([^|}]*)\|([^}]*))?\}(?:\{(\w+)/(\w+)\})?")


class Phrase(str):
    """An English text that remembers its templates and values, so that `translate` can repeat it in another language.

    It can be stored, logged and compared like any string. String operations return a plain string, which stays in English.
    """

    templates: Mapping[str, str]
    values: Mapping[str, object]


@functools.cache
def catalogue(name: str) -> dict[str, dict[str, str]]:
    """Returns the templates of a catalogue by key and language."""
    return tomllib.loads((FOLDER / f"{name}.toml").read_text(encoding="utf-8"))


def templates_of(message_id: str) -> Mapping[str, str]:
    """Returns the templates of a message by language. The result is empty if the catalogue has no such message."""
    name, _, key = message_id.partition(".")
    return catalogue(name).get(key, {})


def phrase(message_id: str, /, **values: object) -> str:
    """Returns a message as a `Phrase`. A value that is itself a `Phrase` is translated with the message around it."""
    templates = templates_of(message_id)
    return _phrase(fill(templates[ENGLISH], values), templates, values)


def named(message_id: str, english: str, /, **values: object) -> str:
    """Gives a text that the code defines the translations of a message. It stays in English if there is no such message."""
    return _phrase(english, templates_of(message_id), values)


def joined(separator: str, parts: Iterable[object]) -> str:
    """Joins texts like `str.join`, and keeps their translations."""
    values = {str(index): part for index, part in enumerate(parts)}
    templates = dict.fromkeys(LANGUAGES, separator.join(f"{{{name}}}" for name in values))
    return _phrase(separator.join(map(format, values.values())), templates, values)


def translate(text: str, language: str) -> str:
    """Returns a `Phrase` in a language. Any other text stays as it is."""
    if language == ENGLISH or not isinstance(text, Phrase) or language not in text.templates:
        return text
    values = {name: translate(value, language) if isinstance(value, str) else value for name, value in text.values.items()}
    return fill(text.templates[language], values)


def translations_of(text: str) -> dict[str, str]:
    """Returns the translations of a text by language, to send them to another process. A plain string has none."""
    return {language: translate(text, language) for language in LANGUAGES[1:]} if isinstance(text, Phrase) else {}


def with_translations(english: str, translations: Mapping[str, str]) -> str:
    """Reverses `translations_of`."""
    return _phrase(english, {language: f"{{{language}}}" for language in translations}, translations) if translations else english


def say(message_id: str, language: str, /, **values: object) -> str:
    """Returns a message in a language."""
    return translate(phrase(message_id, **values), language)


def fill(template: str, values: Mapping[str, object]) -> str:
    """Substitutes the placeholders of a template."""

    def substitute(found: re.Match[str]) -> str:
        name, singular, plural, after_consonant, after_vowel = found.groups()
        if singular is not None:
            return singular if values[name] == 1 else plural
        value = format(values[name])
        return value + particle(value, after_consonant, after_vowel) if after_consonant else value

    return PLACEHOLDER.sub(substitute, template)


def particle(value: str, after_consonant: str, after_vowel: str) -> str:
    """Chooses the form of a Korean particle by how a value ends when it is read aloud. For Latin names this is an approximation."""
    word = re.sub(r"[^0-9a-z가-힣]+$", "", value.lower())
    if "가" <= word[-1:] <= "힣":
        final = (ord(word[-1]) - ord("가")) % 28  # The index of the syllable's final consonant.
        ends_in_l, ends_in_consonant = final == 8, final != 0
    else:
        ends_in_l = word.endswith(("1", "7", "8", "l", "le"))
        ends_in_consonant = ends_in_l or re.search(r"([036mnp]|ng|[aeiou]c|ck)$", word) is not None
    return after_consonant if ends_in_consonant and not (ends_in_l and after_consonant == "으로") else after_vowel


def _phrase(english: str, templates: Mapping[str, str], values: Mapping[str, object]) -> str:
    made = Phrase(english)
    made.templates = templates
    # Other objects may change before the phrase is translated.
    made.values = {name: value if isinstance(value, str | int) else format(value) for name, value in values.items()}
    return made


catalogue("reasons")  # A node gives reasons while it makes decisions, and must not read a file then.
