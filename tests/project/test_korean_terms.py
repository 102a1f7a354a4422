"""Every Korean text uses the words in the table "Korean terms" of docs/learn/writing-lessons.md."""

from __future__ import annotations

import functools
import re
import tomllib
from collections.abc import Iterator
from pathlib import Path

import attrs
import pytest

from raftkafka.base.rules import Rule
from raftkafka.base.texts import translate
from raftkafka.simulation.invariants.registry import INVARIANTS
from raftkafka.simulation.trace_recorder import describe_rule, statement_of

ROOT = Path(__file__).parents[2]
PACKAGE = ROOT / "raftkafka"
TABLE_PAGE = ROOT / "docs/learn/writing-lessons.md"
HANGUL = re.compile("[가-힣]")
LESSON_BLOCK = re.compile(r"^(?=(?:title|ask|unit|run|step|see|predict|end|answer|live)\b)", re.MULTILINE)
LESSON_INSTRUCTION = re.compile(r"^(?:code |number |#| +[^-* ]).*\n", re.MULTILINE)
CODE = re.compile(
    r"""
    \{[^{}]*\} | `[^`]*`                # a placeholder, or quoted code
    | \([\w.]+(?:,\ ?[\w.=]+)*\)        # arguments, a tuple, or the English word after a Korean one
    | \w+(?:[.=]\w+)+ | \w+=            # an attribute, or a keyword argument
    | (?:\w+,\ )+\w+,? | \w+\ (?:필드|값)  # the names of fields
    """,
    re.VERBOSE | re.ASCII,
)


@attrs.frozen(kw_only=True)
class Term:
    """A row of the table."""

    english: list[str]
    korean: str
    never: list[str]
    not_for_this: list[str]


@attrs.frozen(kw_only=True)
class Text:
    """A Korean text, and the English one that it translates, if that is known."""

    place: str
    korean: str
    english: str = ""


@functools.cache
def terms() -> list[Term]:
    section = TABLE_PAGE.read_text(encoding="utf-8").partition("# Korean terms\n")[2].partition("\n#")[0]
    rows = [line.split("|")[1:-1] for line in section.splitlines() if line.startswith("|")]
    return [
        Term(english=_words(english), korean=korean.strip(), never=_words(never), not_for_this=_words(not_for_this))
        for english, korean, never, not_for_this in rows[2:]
    ]


def mistakes_in(text: Text) -> Iterator[str]:
    """Yields a sentence for each word that the table rejects."""
    korean = " ".join(CODE.sub(" ", text.korean).split())
    english = " ".join(re.sub(r"\{[^{}]*\}|`[^`]*`", " ", text.english).lower().split())
    for term in terms():
        rejected = term.never
        is_named = any(re.search(rf"(?<![\w-]){word}(?:s|e?d|es|ing|ments?)?\b", english) for word in term.english)
        if is_named and term.korean not in korean:
            rejected = [*term.never, *term.not_for_this]
        for word in rejected:
            # A Korean word takes endings, so only its start must be the start of a word.
            if re.search(rf"(?<![\w.-]){word}(?![A-Za-z_-])", korean):
                yield f'{text.place}: write {term.korean} for "{term.english[0]}", not {word}'


def all_texts() -> Iterator[Text]:
    for path in sorted(PACKAGE.rglob("*.toml")):
        yield from _table_texts(path.relative_to(ROOT).as_posix(), tomllib.loads(path.read_text(encoding="utf-8")))
    # The English of these texts is in the code.
    for invariant in INVARIANTS.values():
        statement = statement_of(invariant.title)
        yield Text(place=f"invariants.toml {invariant.id}", korean=translate(statement, "ko"), english=statement)
    for rule in Rule:
        for part in ("sentence", "hazard"):
            english = describe_rule(rule)[part]
            yield Text(place=f"rules.toml {rule.value}.{part}", korean=translate(english, "ko"), english=english)
    for path in sorted(PACKAGE.rglob("*.ko.txt")):
        yield from _file_texts(path)
    pages = [path for pattern in ("*.js", "*.html") for path in PACKAGE.rglob(pattern)]
    for path in sorted({*pages, *(ROOT / "docs").rglob("*.md"), ROOT / "README.md"} - {TABLE_PAGE}):
        for number, line in enumerate(path.read_text(encoding="utf-8").splitlines(), 1):
            if HANGUL.search(line):
                # The rest of the line is code or English.
                yield Text(place=f"{path.relative_to(ROOT)}:{number}", korean=re.sub("[A-Za-z]", "", line))


def _words(cell: str) -> list[str]:
    return [word.strip() for word in cell.split(",") if word.strip()]


def _table_texts(place: str, value: object) -> Iterator[Text]:
    if isinstance(value, dict) and isinstance(value.get("ko"), str):
        yield Text(place=place, korean=value["ko"], english=value.get("en", ""))
    if isinstance(value, dict | list):
        for key, child in value.items() if isinstance(value, dict) else enumerate(value):
            yield from _table_texts(f"{place} {key}", child)


def _file_texts(path: Path) -> Iterator[Text]:
    """Pairs the blocks of a lesson, or the paragraphs of a task, with those of the English file."""
    is_lesson = path.parent.name == "lessons"
    english_path = path.with_name(path.name.replace(".ko.", "." if is_lesson else ".en."))
    korean, english = path.read_text(encoding="utf-8"), english_path.read_text(encoding="utf-8")
    if is_lesson:
        korean_parts, english_parts = LESSON_BLOCK.split(korean), LESSON_BLOCK.split(LESSON_INSTRUCTION.sub("", english))
    else:
        korean_parts, english_parts = korean.split("\n\n"), english.split("\n\n")
    if len(korean_parts) != len(english_parts):
        korean_parts, english_parts = [korean], [english]
    for korean_part, english_part in zip(korean_parts, english_parts, strict=True):
        start = korean_part.strip().partition("\n")[0][:30]
        yield Text(place=f'{path.relative_to(ROOT)} at "{start}"', korean=korean_part, english=english_part)


@pytest.mark.slow
def test_every_korean_text_uses_the_words_of_the_table() -> None:
    texts = list(all_texts())
    assert len(texts) > 1000
    mistakes = [mistake for text in texts for mistake in mistakes_in(text)]
    assert not mistakes, "\n".join([f"See the Korean terms in {TABLE_PAGE.relative_to(ROOT)}:", *mistakes])


@pytest.mark.parametrize(
    ("english", "korean", "wanted"),
    [
        ("n1 leads term {term}", "n1이 term {term}의 리더입니다", "임기"),
        ("", "새 term에 투표합니다", "임기"),
        ("The node restarts after a crash.", "노드가 장애 뒤에 재시작합니다.", "크래시"),
        ("n1 crashes", "n1이 다운됩니다", "크래시"),
        ("", "일시\n중지됩니다", "일시 정지"),
    ],
)
def test_a_rejected_word_is_found(english: str, korean: str, wanted: str) -> None:
    (mistake,) = mistakes_in(Text(place="here", english=english, korean=korean))
    assert f"write {wanted} " in mistake


@pytest.mark.parametrize(
    ("english", "korean"),
    [
        ("A crash is a fault.", "크래시는 장애입니다."),
        ("By default, the fault ends.", "기본적으로 장애가 끝납니다."),
        ("", "임기(term)는 message.term, `term`, prev_log_term, term 필드와 (term, command) 튜플에 있고 {term}입니다."),
        ("", "복사본"),
    ],
)
def test_code_and_other_meanings_are_accepted(english: str, korean: str) -> None:
    assert not list(mistakes_in(Text(place="here", english=english, korean=korean)))
