"""Checks the translation of the balancer's report."""

from __future__ import annotations

import copy
import json

from raftkafka.base.texts import phrase, translate, translations_of
from raftkafka.tools.balance.pages import balance_page
from tests.tools.test_balance import ONE_MOVE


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
