"""Tells whether a service accepts the inputs of an input command as it did without faults.

A correct service may reject some inputs, such as invalid orders. It must not reject a larger share of them after a fault.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Sequence
from itertools import accumulate
from typing import NamedTuple

from jepsen_like.application.inputs.ledger import FedInput
from jepsen_like.application.thresholds import REJECTION_WINDOW


class UsualRejections(NamedTuple):
    """Without faults, the service rejected at most `most` of any `window` consecutive inputs."""

    window: int = REJECTION_WINDOW
    most: int = 0


def usual_rejections(inputs_without_faults: Iterable[FedInput]) -> UsualRejections:
    """Returns the largest share of these inputs that the service has rejected."""
    decided = _decided(inputs_without_faults)
    window = max(1, min(REJECTION_WINDOW, len(decided)))
    return UsualRejections(window, max(_rejection_counts(decided, window), default=0))


def accepting_since_s(inputs: Iterable[FedInput], usual: UsualRejections, since_s: float) -> float:
    """Returns from when the service has rejected no more of its inputs than usual, or infinity. Only the inputs after a time count."""
    decided = _decided(fed for fed in inputs if fed.sent_s > since_s)
    if all(fed.accepted_s is not None for fed in decided):
        return since_s
    for first, count in zip(decided, _rejection_counts(decided, usual.window), strict=False):
        if count <= usual.most:
            return first.sent_s
    return math.inf


def _decided(inputs: Iterable[FedInput]) -> list[FedInput]:
    """Returns the inputs up to the last accepted one. A command reports no rejection, so the later ones may still be accepted."""
    decided = list(inputs)
    while decided and decided[-1].accepted_s is None:
        decided.pop()
    return decided


def _rejection_counts(inputs: Sequence[FedInput], window: int) -> list[int]:
    """Returns the number of rejections in each series of `window` consecutive inputs."""
    totals = [0, *accumulate(int(fed.accepted_s is None) for fed in inputs)]
    return [after - before for before, after in zip(totals, totals[window:], strict=False)]
