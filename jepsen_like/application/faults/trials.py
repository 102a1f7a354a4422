"""One trial, and what the application uses, from which the plans choose the faults."""

from __future__ import annotations

import enum
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from random import Random
from typing import TypeVar

import attrs

from jepsen_like.application.activity import since
from jepsen_like.application.cells import Cell
from jepsen_like.application.observations import Observations, Send
from jepsen_like.application.selection import REPETITION_MARK, split_repetition
from jepsen_like.application.thresholds import PROLONGED_FAILURE_S
from jepsen_like.application.trial_results import TrialOutcome, TrialResult
from raftkafka.cluster.faults.plans import Step
from raftkafka.faults.kinds import KINDS, Runtime
from raftkafka.faults.parser import Fault, parse_fault

T = TypeVar("T")

MAX_ATTEMPTS = 3
INSTANCE_GROUP = "instance"


class Duration(enum.Enum):
    """What ends the fault of a trial. The values are the words of a plan's trial line."""

    FIXED = ""
    """The durations of its steps."""
    UNTIL_RECOVERED = "until-recovered"
    """Its broker stays away until the application works without it. A cluster that cannot spare a broker uses the step's duration."""
    UNTIL_ADAPTED = "until-adapted"
    """The change that its step makes stays until the application works with it."""
    FROM_EFFECT = "from-effect"
    """Its step's duration counts from when the fault has taken effect, such as when a partition has lost its leader."""
    UNTIL_HIT = "until-hit"
    """The duration of each fault of requests counts from the first request that it affects. The other steps cause those requests."""


class Load(enum.Enum):
    """The input during a trial. The values are those of `load=` in a plan's trial line."""

    BUSY = "busy"
    IDLE = "idle"
    LAST_RECORD = "last-record"
    """The input is paused, except for a few inputs that meet the fault."""
    BURST = "burst"
    """The same with many inputs."""


class Landing(enum.Enum):
    """What the brokers must have seen for a trial to have landed. Each condition includes the ones before it."""

    HITS_CLIENT = enum.auto()
    HITS_PRODUCER = enum.auto()
    """A Produce request arrived at one of the fault's nodes."""
    LOSES_RECORD = enum.auto()
    """A new leader lacks a record that was sent without acks=all, provided that there is a new leader."""


@attrs.frozen(kw_only=True)
class Trial:
    """A fault, or a few that belong together. The run repeats it up to `attempts` times until it lands."""

    name: str
    """Users select it by this name, so the name must not depend on a measurement or on a random choice."""
    steps: Sequence[Step]
    purpose: str
    """What it tests, as a noun phrase for the report."""
    is_essential: bool = False
    """Whether the run cannot pass unless it lands."""
    attempts: int = MAX_ATTEMPTS
    fallback: Trial | None = None
    """The trial that runs under the same name if every attempt has missed."""
    lands_if: Landing = Landing.HITS_CLIENT
    is_from_plan: bool = False
    """Whether it must prove a fix: each of its faults must come at its moment, and the run must be able to measure its recovery."""
    duration: Duration = Duration.FIXED
    meanwhile: Sequence[Step] = ()
    """The faults that begin when its only step is in effect, if the run holds that step."""
    load: Load = Load.BUSY
    is_in_round: bool = False
    """Whether the run may leave it out because of `--time`, or because it is close to a limit."""
    needs_thorough: bool = False
    """Whether a default run lacks it."""
    cells: Mapping[Cell, Fault | None] = attrs.field(factory=dict)
    """What it tests. A cell with a fault of requests counts only if that fault has affected one."""
    aims_at_serving_follower: bool = False
    """Whether the target of its steps is replaced by a follower from which the application fetches at that time."""
    awaits_recovery: bool = attrs.field(default=attrs.Factory(lambda trial: trial.duration is not Duration.FIXED, takes_self=True))
    """Whether it causes a failover. The run then allows for long timeouts of the clients, and warns of a slow recovery."""
    needs_commits: bool = False
    """Whether the application has recovered only when it has committed, however rarely it does that."""

    @property
    def has_outage(self) -> bool:
        """Whether it makes a topic unusable, which still excuses an exit for a while after the trial."""
        return any(KINDS[step.fault.kind].excuses_exits for step in self.steps)

    @property
    def is_prolonged(self) -> bool:
        """Whether a request fails for so long that a correct client may give up."""
        if self.duration is not Duration.UNTIL_HIT:
            return False
        of_requests = [step for step in self.steps if KINDS[step.fault.kind].alters_responses]
        return any(step.duration_s >= PROLONGED_FAILURE_S and step.fault.requests.times != 1 for step in of_requests)

    @property
    def has_instance_fault(self) -> bool:
        return any(KINDS[step.fault.kind].only is Runtime.APPLICATION for step in (*self.steps, *self.meanwhile))

    @property
    def disturbs_restart(self) -> bool:
        """Whether an instance restarts while the run holds a fault of the brokers."""
        return self.has_instance_fault and self.duration is not Duration.FIXED

    @property
    def allows_exits(self) -> bool:
        """Whether the run restarts an instance that exits, until the application has recovered. `checks.lifecycle` judges the exit."""
        return self.has_outage or self.is_prolonged or self.disturbs_restart

    @property
    def group(self) -> str:
        """The first part of its name."""
        return self.name.partition("/")[0]

    @property
    def repetition(self) -> int:
        _, number = split_repetition(self.name)
        return number

    def result(self, outcome: TrialOutcome, reason: str = "") -> TrialResult:
        return TrialResult(name=self.name, purpose=self.purpose, is_essential=self.is_essential, outcome=outcome, reason=reason)


def numbered(trials: Iterable[Trial], *, after: Iterable[Trial] = ()) -> list[Trial]:
    """Returns the trials, each with the number of its repetition if an earlier one, here or in `after`, has the same name."""
    counts = Counter(split_repetition(trial.name)[0] for trial in after)
    unique = []
    for trial in trials:
        counts[trial.name] += 1
        suffix = f"{REPETITION_MARK}{counts[trial.name]}" if counts[trial.name] > 1 else ""
        unique.append(attrs.evolve(trial, name=trial.name + suffix))
    return unique


@attrs.frozen(kw_only=True)
class Usage:
    """The features of Kafka that an application uses while it is at work. What it does only at its start does not count."""

    sends: Sequence[Send]
    consumes: bool
    is_group_member: bool
    has_plain_commits: bool
    """Whether it commits offsets outside transactions."""
    has_transactions: bool

    @property
    def coordinators(self) -> list[str]:
        """The targets for the coordinators that it uses."""
        is_used = {"group-coordinator": self.is_group_member or self.has_plain_commits, "transaction-coordinator": self.has_transactions}
        return [target for target in is_used if is_used[target]]

    @property
    def written_topics(self) -> list[str]:
        """The topics that it writes, the busiest first."""
        return [topic for topic, _ in Counter(send.partition.topic for send in self.sends).most_common()]


def usage_of(seen: Observations) -> Usage:
    steady_s = seen.measured.steady_s
    sends = _sends_at_work(seen)
    return Usage(
        sends=sends,
        consumes=bool(since(seen.deliveries, steady_s)),
        is_group_member=bool(seen.member_events),
        has_plain_commits=any(not commit.is_transactional for commit in since(seen.commits, steady_s)),
        has_transactions=any(send.header.is_transactional for send in sends),
    )


def _sends_at_work(seen: Observations) -> list[Send]:
    """Returns the sends since the start, except those to topics that are written only while an instance starts or rejoins its group.

    Kafka Connect writes its status topic at these times, for example. A fault that is aimed at such a producer would always miss.
    """
    sends = since(seen.sends, seen.measured.steady_s)
    settling_s = seen.measured.steady_s - seen.start_s
    topics = {send.partition.topic for send in sends if not seen.has_instance_fault(send.at_s - settling_s, send.at_s)}
    return [send for send in sends if send.partition.topic in topics]


def step_of(text: str, rng: Random, *, duration_s: float, at_s: float = 0.0) -> Step:
    """Returns a step that begins `at_s` after the start of its trial."""
    return Step(at_s=at_s, duration_s=duration_s, fault=parse_fault(text, Runtime.APPLICATION), seed=rng.randrange(1 << 32), lane=None)


def rotated(parts: Sequence[Sequence[Trial]], *, seed: int) -> list[Trial]:
    """Joins the parts of a series of trials. Seed 1 begins with the first part, seed 2 with the second, and so on.

    A run ends at the first fault that stops the application. If all seeds had one order, that bug would hide those of the later faults.
    """
    first = (seed - 1) % len(parts)
    return [trial for part in (*parts[first:], *parts[:first]) for trial in part]


def chosen_by(seed: int, choices: Sequence[T]) -> T:
    """Returns the first choice for seed 1. The next seeds take each other one in turn, in a mixed order, because neighbors are alike."""
    first, *others = choices
    Random(len(choices)).shuffle(others)
    return [first, *others][(seed - 1) % len(choices)]


def must_come_at_its_moment(step: Step) -> bool:
    """The moment `unacknowledged` is itself a bug, so it never comes in an application that has been fixed."""
    return step.fault.requests.at != "unacknowledged"
