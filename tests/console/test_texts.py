"""Checks that the page's texts are complete and consistent in both languages."""

from __future__ import annotations

import ast
import json
import re
from collections.abc import Iterator
from pathlib import Path

from raftkafka.base.texts import catalogue
from raftkafka.controller.balancing import auto_reassignment, load_balance, replica_offloading
from raftkafka.controller.balancing import round as balance_round
from raftkafka.tools.balance.pages import HOW_TO_MOVE, balance_page
from tests.tools.test_balance import ONE_MOVE

PAGES = Path(__file__).parents[2] / "raftkafka/console/pages"
CALL = re.compile(r"""\bt\((?:"([\w.-]+)"|`([^`]+)`|\w+ \? "([\w.-]+)" : "([\w.-]+)")""")

PARTS = {"role": "leading", "after": "7 and 7", "load_note": "", "cause": "second half of a swap"}
"""Sample values for the placeholders in the controller's sentences that are not numbers or names."""


def reasons() -> Iterator[str]:
    """Yields every reason that the controller gives for a move or for making none, extracted from its source code."""
    for module in (balance_round, load_balance, auto_reassignment, replica_offloading):
        for node in ast.walk(ast.parse(Path(module.__file__).read_text(encoding="utf-8"))):
            if isinstance(node, ast.FunctionDef) and ("why" in node.name or node.name == "throttle_conflict"):
                yield from (text for each in ast.walk(node) if isinstance(each, ast.Return) for text in texts_in(each))
            elif isinstance(node, ast.Assign) and ast.unparse(node.targets[0]) in ("why", "verdict", "cause"):
                yield from texts_in(node)


def texts_in(node: ast.AST) -> Iterator[str]:
    if isinstance(node, ast.JoinedStr):
        yield "".join(
            str(part.value) if isinstance(part, ast.Constant) else PARTS.get(ast.unparse(part).strip("f'{}"), "7") for part in node.values
        )
    elif isinstance(node, ast.Constant) and isinstance(node.value, str):
        yield node.value
    else:
        for each in ast.iter_child_nodes(node):
            yield from texts_in(each)


def values_in(text: str) -> set[str]:
    return set(re.findall(r"\{([a-zA-Z]+)", text))


def test_pages_use_exactly_the_defined_text_keys() -> None:
    used: set[str] = set()
    for path in PAGES.glob("**/*.js"):
        if "uplot" in path.parts:
            continue
        for found in CALL.finditer(path.read_text(encoding="utf-8")):
            if found[2]:
                pattern = re.compile(re.sub(r"\\\$\\\{.*?\\\}", ".+", re.escape(found[2])))
                matching = {key for key in catalogue("console") if pattern.fullmatch(key)}
                assert matching, f"{path.name}: {found[0]}"
                used |= matching
            else:
                used |= {word for word in (found[1], found[3], found[4]) if word}
    assert used == set(catalogue("console"))


def test_every_balancer_phrase_has_a_korean_translation() -> None:
    source = (PAGES / "balance_words.js").read_text(encoding="utf-8")
    korean = json.loads(source.partition("const KOREAN = ")[2].partition(";\n")[0])
    assert all(values_in(words) <= values_in(phrase) for phrase, words in korean.items())
    phrases = [re.compile(re.sub(r"\\\{\w+\\\}", ".+?", re.escape(phrase)), re.IGNORECASE) for phrase in korean]
    sections = [section for executed in (False, True) for section in balance_page(ONE_MOVE, executed=executed, partitions_shown=10)]
    said = [section.sentence.replace(HOW_TO_MOVE, "") for section in sections] + [heading for each in sections for heading in each.headings]
    for phrase in (phrase for text in (*said, *reasons()) for phrase in re.split("; |[.] ", str(text).removesuffix(".")) if phrase):
        assert any(each.fullmatch(phrase) for each in phrases), phrase
