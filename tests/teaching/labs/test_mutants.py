"""The grader agrees with the tasks: it rejects every wrong mutant of a solution, and accepts every answer that a task allows.

A mutant must fail the examples or the small inputs, or else be correct on a larger domain. With `SOAK=1`, that domain has three times as
many calls, and the differently written solutions are mutated too.
"""

from __future__ import annotations

import os
import warnings
from collections.abc import Callable, Sequence
from typing import Any

import pytest

from raftkafka.decisions.partitions import MAX_SEQUENCE
from raftkafka.teaching.labs.calls import Call
from raftkafka.teaching.labs.contracts import CONTRACTS, mistake_in
from raftkafka.teaching.labs.small_inputs import small_calls
from raftkafka.teaching.labs.solution import Solution, SolutionError
from tests.teaching.labs.large_inputs import allowed_answers, large_calls
from tests.teaching.labs.mutants import mutants
from tests.teaching.labs.solutions import CORRECT, LABS, reference

pytestmark = [pytest.mark.slow, pytest.mark.essential]

IS_SOAK = "SOAK" in os.environ
LARGE_CALLS = 3_000 if IS_SOAK else 1_000
LAB_OF = {function: lab for lab in CORRECT for function in LABS[lab].functions}


def first_failure(source: str, calls: Sequence[Call], is_correct: Callable[[int, Any], bool]) -> Call | None:
    with warnings.catch_warnings(action="ignore", category=SyntaxWarning):  # Python warns about `is` with a literal.
        solution = Solution(f"MAX_SEQUENCE = {MAX_SEQUENCE}\n{source}", [calls[0].function])
    for index, call in enumerate(calls):
        try:
            if not is_correct(index, solution.answer(call)):
                return call
        except SolutionError:
            return call
    return None


@pytest.mark.long
@pytest.mark.parametrize("function", CONTRACTS)
def test_every_mutant_fails_or_is_correct(function: str) -> None:
    lab = LAB_OF[function]
    examples = [each.call for each in LABS[lab].examples if each.call.function == function]
    small, large = list(small_calls(function)), large_calls(function, LARGE_CALLS)
    allowed = list(map(allowed_answers, large))

    def passes(source: str, calls: Sequence[Call]) -> bool:
        return first_failure(source, calls, lambda index, answer: mistake_in(calls[index], answer) is None) is None

    originals = [reference(lab), *[CORRECT[lab]] * IS_SOAK]
    all_mutants = [each for original in originals for each in mutants(original, function, examples[0].arguments)]
    failures = {each: first_failure(each, large, lambda index, answer: answer in allowed[index]) for each in all_mutants}
    assert 0 < list(failures.values()).count(None) < len(failures) * 2 / 3  # Otherwise the mutants do not run, or change nothing.
    wrong = [f"{each}is wrong for {call}" for each, call in failures.items() if call and passes(each, examples) and passes(each, small)]
    assert not wrong, f"{len(wrong)} of {len(all_mutants)} mutants are wrong, but pass:\n\n" + "\n\n".join(wrong)


@pytest.mark.parametrize("function", CONTRACTS)
def test_contract_accepts_exactly_the_answers_that_the_task_allows(function: str) -> None:
    for call in large_calls(function, LARGE_CALLS // 2):
        allowed = allowed_answers(call)
        near = [each + step for each in allowed if type(each) is int for step in (-2, -1, 1, 2)]
        for answer in filter(CONTRACTS[function].has_type, (*allowed, *near, -1, 0, 1, None, True, False, "append", "duplicate", "reject")):
            assert (mistake_in(call, answer) is None) == (answer in allowed), f"{call} returns {answer!r}"
