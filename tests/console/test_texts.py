"""Checks that the page's texts are complete and consistent in both languages."""

from __future__ import annotations

import copy
import json
import re
from pathlib import Path

from raftkafka.base.texts import catalogue, phrase, translate, translations_of
from raftkafka.tools.balance.pages import balance_page
from tests.tools.test_balance import ONE_MOVE

PAGES = Path(__file__).parents[2] / "raftkafka/console/pages"
CALL = re.compile(r"""\bt\((?:"([\w.-]+)"|`([^`]+)`|\w+ \? "([\w.-]+)" : "([\w.-]+)")""")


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


def test_balance_report_is_translated_with_the_reasons_that_the_controller_sends() -> None:
    verdict, reason = phrase("reasons.negligible-load"), phrase("reasons.preferred-leader", broker=2)
    translations = [translations_of(verdict), *[translations_of(reason)] * (len(ONE_MOVE.moves) + len(ONE_MOVE.recent))]
    response = copy.copy(ONE_MOVE)
    response.translations = json.dumps(translations).encode()
    moves = balance_page(response, executed=True, partitions_shown=10)[1]
    assert translate(moves.sentence, "ko") == "1건을 이동했습니다. 결과: 부하가 너무 작아 분산할 필요가 없습니다."
    assert [translate(cell, "ko") for cell in moves.rows[0] if isinstance(cell, str)][-1] == "브로커 2가 선호 리더이고 동기화되어 있습니다."


def test_reasons_of_an_older_controller_stay_in_english() -> None:
    moves = balance_page(ONE_MOVE, executed=True, partitions_shown=10)[1]
    assert translate(moves.sentence, "ko") == f"1건을 이동했습니다. 결과: {ONE_MOVE.verdict}."
