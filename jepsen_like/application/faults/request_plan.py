"""The rule "every request": each API that the application sends gets a slow response, a lost response, and each of its errors."""

from __future__ import annotations

import functools
from collections.abc import Iterator, Sequence
from random import Random

import attrs

from jepsen_like.application import activity, thresholds
from jepsen_like.application.cells import REQUESTS, Cell
from jepsen_like.application.faults.request_table import NOT_LEADER, Error, Feature, api_of, usual_interval_s
from jepsen_like.application.faults.situations import ELECTED_S, RoundOptions, Situation, possible_situations
from jepsen_like.application.faults.trials import Duration, Trial, chosen_by, step_of, usage_of
from jepsen_like.application.observations import Observations
from raftkafka.cluster.faults.plans import Step
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.protocol.registry import APIS

SLOW_MS = 1_500
"""Longer than the usual timeout of one poll, and shorter than that of a request."""
QUEUING_MS = 600
QUEUING_S = 1.0
"""The delay and the length of a failure that comes late. It hits a request and its first retry."""
SPACING = 4
"""A frequent request gets all its failures in one trial. Only every so many requests fail, so that a retry can succeed."""

_SLOW = "slow"
_LOST = "lost"
_DEFAULT_NAMES = {Situation.ELECTION: "leadership/election-in-validation"}
"""Users' options know this trial by another name than that of its situation."""


@attrs.frozen
class Failure:
    """One way in which a request fails. It happens once, unless it has a length."""

    api_key: int
    effect: Error | str
    length_s: float = 0.0
    is_seen_only_at_start: bool = False
    """Whether the application has sent this request while it started, but not since."""

    @property
    def api_name(self) -> str:
        return APIS[self.api_key].name

    @property
    def situations(self) -> Sequence[Situation]:
        """The situations in which the application may send the request, the likeliest first."""
        if isinstance(self.effect, Error) and self.effect.needs_election:
            return [Situation.ELECTION]
        usual = api_of(self.api_key).situations
        return [Situation.START, *usual] if self.is_seen_only_at_start and Situation.START not in usual else usual

    @property
    def cell(self) -> Cell:
        if isinstance(self.effect, str):
            column = case = self.effect
        elif self.effect.is_after_effect:
            column = "error after effect"
            case = f"{self.effect.code.name}-after-effect"
        else:
            column = "error"
            case = self.effect.code.name
        return Cell(REQUESTS, self.api_name, "prolonged" if self.length_s else column, case)

    def is_queued(self, situation: Situation) -> bool:
        """Returns whether the failure comes late, so that the last records of a producer wait behind it."""
        return self.api_key == ApiKey.PRODUCE and self.effect != _SLOW and situation is not Situation.BUSY

    def step(self, rng: Random, situation: Situation, *, skip: int) -> Step:
        """Returns the fault, which lets `skip` requests pass first."""
        requests = f"api={self.api_name} skip={skip}"
        if self.effect == _SLOW:
            # A client that gives up on a slow response sends the request again, and a slow broker delays that one too.
            delay_ms = round(1000 * self.length_s) or SLOW_MS
            return step_of(f"delay-responses all {delay_ms} ms {requests} times=2", rng, duration_s=delay_ms / 1000)
        length_s = self.length_s
        if situation is Situation.ELECTION and self.effect == NOT_LEADER:
            # A new leader rejects every request until it has learned of its election, and the next election may come first.
            length_s = max(length_s, ELECTED_S + 1)
        if self.is_queued(situation):
            length_s = QUEUING_S
        if not length_s:
            requests += " times=1"
        if isinstance(self.effect, str):
            return step_of(f"drop-response all {requests} reset=true", rng, duration_s=length_s)
        execute = "execute=true" if self.effect.is_after_effect else ""
        return step_of(f"inject-error all {requests} error={self.effect.code.name} {execute}", rng, duration_s=length_s)


class RequestPlan:
    """Derives the trials from the requests that the brokers have seen."""

    def __init__(self, seen: Observations, options: RoundOptions, *, seed: int) -> None:
        self._seed = seed
        self._rng = Random(f"request faults {seed}")
        self._measured = seen.measured
        self._situations = possible_situations(seen, options, self._rng)
        self._single = {api_key: list(_failures_of(seen, api_key)) for api_key in _expected_api_keys(seen)}
        self._prolonged = []
        # An application that makes its own records may drop them in an outage, and nothing says that it must not.
        has_input = bool(seen.inputs) or options.may_change_load or not usage_of(seen).sends
        if options.outage_s >= thresholds.PROLONGED_FAILURE_S and has_input:
            self._prolonged = [attrs.evolve(failure, length_s=options.outage_s) for failure in self._all_single()]

    def cells(self) -> list[Cell]:
        return [failure.cell for failure in (*self._all_single(), *self._prolonged)]

    def default_trials(self) -> list[Trial]:
        """Returns one trial for each situation, in which all of its requests fail, and one prolonged error."""
        trials = []
        for situation in filter(self._situations.__contains__, Situation):
            skips = {failure: skip for api_key in self._single for failure, skip in self._choose(api_key, situation).items()}
            if skips:
                name = _DEFAULT_NAMES.get(situation, f"request/{situation.word}")
                trials.append(self._trial(name, "failed requests", skips, situation))
        if errors := [each for each in self._prolonged if isinstance(each.effect, Error) and each.situations[0] is Situation.BUSY]:
            failure = chosen_by(self._seed, errors)
            trials.append(attrs.evolve(self._trial_of(failure, Situation.BUSY), name="request/prolonged"))
        return trials

    def all_trials(self) -> list[Trial]:
        """Returns a trial for each failure alone, so that no other one cures it."""
        trials: list[Trial] = []
        for failure in (*self._all_single(), *self._prolonged):
            situations = [situation for situation in failure.situations if situation in self._situations]
            if not failure.length_s:
                trials += (self._trial_of(failure, situation) for situation in situations)
            elif (trial := self._prolonged_trial(failure, situations)) is not None:
                trials.append(trial)
        return trials

    def _prolonged_trial(self, failure: Failure, situations: Sequence[Situation]) -> Trial | None:
        """Returns a trial that tries these situations until the application sends the request in one. A queued failure is always brief."""
        trial = None
        for situation in reversed(situations):
            if not failure.is_queued(situation):
                trial = attrs.evolve(self._trial_of(failure, situation), fallback=trial)
        return trial

    def _all_single(self) -> list[Failure]:
        return [failure for failures in self._single.values() for failure in failures]

    def _choose(self, api_key: int, situation: Situation) -> dict[Failure, int]:
        """Returns the failures of an API in a default trial, each with the number of requests before it."""
        slow, lost, *errors = self._single[api_key]
        if situation not in slow.situations:
            return {}
        errors = [error for error in errors if situation in error.situations]
        turn = self._seed - 1
        interval_s = usual_interval_s(api_key, self._measured)
        if interval_s is None:
            # The application sends this request only until it succeeds. A lost response at its start can cost a whole session timeout.
            choices = [lost, *errors] if situation is Situation.REBALANCE else errors or [lost]
            return {choices[turn % len(choices)]: 0, slow: 1}
        if situation is not Situation.BUSY:
            choices = [lost, *errors]
            # No output waits for a plain commit.
            is_worth_waiting = interval_s <= thresholds.RARE_COMMITS_S and api_key != ApiKey.OFFSET_COMMIT
            return {choices[turn % len(choices)]: 0} if is_worth_waiting or situation is Situation.START else {}
        choices = [*errors, slow, lost]
        count = len(choices) if interval_s * SPACING < thresholds.SAMPLE_S else 1
        return {choices[(turn + number) % len(choices)]: number * SPACING for number in range(count)}

    def _trial_of(self, failure: Failure, situation: Situation) -> Trial:
        name = f"request/{failure.api_name}/{failure.cell.case}/{'prolonged' if failure.length_s else situation.word}"
        length = f" for {failure.length_s:g} s" if failure.length_s else ""
        return self._trial(name, f"a failure of {failure.api_name} ({failure.cell.case}){length}", {failure: 0}, situation)

    def _trial(self, name: str, purpose: str, skips: dict[Failure, int], situation: Situation) -> Trial:
        steps = {failure: failure.step(self._rng, situation, skip=skip) for failure, skip in skips.items()}
        delays = []
        if any(failure.is_queued(situation) for failure in steps):
            delays.append(step_of(f"delay-responses all {QUEUING_MS} ms", self._rng, duration_s=QUEUING_S))
        return Trial(
            name=name,
            purpose=f"{purpose} {situation.value}",
            steps=[*delays, *steps.values(), *self._situations[situation]],
            load=situation.load,
            duration=Duration.UNTIL_HIT,
            attempts=1,
            is_in_round=True,
            cells={failure.cell: step.fault for failure, step in steps.items()},
        )


def _expected_api_keys(seen: Observations) -> list[int]:
    """Returns the APIs that the application has used, and those that it will use later as a part of the same protocol."""
    api_keys = {request.api_key for request in seen.requests} | seen.other_api_keys
    if ApiKey.JOIN_GROUP in api_keys:
        api_keys |= {ApiKey.HEARTBEAT, ApiKey.LEAVE_GROUP}
    if ApiKey.FETCH in api_keys:
        api_keys.add(ApiKey.OFFSET_FOR_LEADER_EPOCH)
    return sorted(api_keys)


def _failures_of(seen: Observations, api_key: int) -> Iterator[Failure]:
    """Yields the slow response, the lost response, and the errors that Apache Kafka could send to every client of the application."""
    clients = {request.client for request in seen.requests if request.api_key == api_key}
    versions = {version for client in clients for version in seen.versions.get(client, {}).get(api_key, ())}
    idempotent_sends = [send for send in seen.sends if send.header.producer_id >= 0]
    has_feature = {
        None: True,
        Feature.ACKS_ALL: all(send.acks == -1 for send in seen.sends),
        Feature.LEADER_EPOCH: api_key in seen.api_keys_with_epochs or api_key == ApiKey.OFFSET_FOR_LEADER_EPOCH,
        Feature.TRANSACTIONAL_ID: bool(idempotent_sends) and all(send.header.is_transactional for send in idempotent_sends),
    }
    is_seen_at_work = any(request.api_key == api_key for request in activity.since(seen.requests, seen.measured.steady_s))
    failure_by = functools.partial(Failure, api_key, is_seen_only_at_start=bool(clients) and not is_seen_at_work)
    yield failure_by(_SLOW)
    yield failure_by(_LOST)
    for error in api_of(api_key).errors:
        if has_feature[error.needs] and all(version in error.versions for version in versions):
            yield failure_by(error)
