"""The default faults of the application's instances. The seed decides their order, their victims, their random moments and the outage."""

from __future__ import annotations

from collections.abc import Sequence
from random import Random

from jepsen_like.application.faults.trials import MAX_ATTEMPTS, Trial, step_of, usage_of
from jepsen_like.application.observations import Observations
from jepsen_like.application.thresholds import RARE_COMMITS_S
from raftkafka.faults.kinds import MOMENTS

DOWN_S = 0.3
"""How long a killed instance stays down."""
LONE_PAUSE_S = 3.0
"""How long an instance without a group is paused. A group member is paused until it has lost its partitions."""
OUTAGES_S = (15.0, 35.0, 65.0, 130.0)
"""The outage for the seeds 1, 2, 3 and 4, and so on. Each outlasts a common timeout: 10 s, 30 s, 60 s, and the Java producer's 120 s."""
FURTHER_OUTAGES_S = (15.0, 2.0)
"""The outages of further topics in the same run. Each also lasts until the application has had the chance to commit."""
REPEATED_KILLS = 3
"""The number of kills at a moment at which one kill can miss a bug. A slow application gets as many as a quick one."""


def outage_s_of(seed: int, chosen_s: float | None) -> float:
    """Returns the length of a run's longest outage, unless the user has chosen it."""
    return OUTAGES_S[(seed - 1) % len(OUTAGES_S)] if chosen_s is None else chosen_s


class InstancePlan:
    """Chooses the faults from the observations without faults."""

    def __init__(self, seen: Observations, *, seed: int, has_input: bool, outage_s: float) -> None:
        self._usage = usage_of(seen)
        self._seed = seed
        self._rng = Random(f"instance faults {seed}")
        self._has_input = has_input
        self._outage_s = outage_s
        self._commit_interval_s = seen.measured.commit_interval_s or 0.0
        self._commits_slowly = self._commit_interval_s > RARE_COMMITS_S
        self.outages = self._choose_outages()
        """The length of the outage of each topic."""

    def kills(self) -> list[Trial]:
        """Returns the kills and the restart, in random order."""
        trials = [*self._aimed_kills(), *self._random_kills(), *self._outage_kills(), self._restart()]
        self._rng.shuffle(trials)
        return trials

    def kill_before_acknowledgement(self) -> Trial:
        """Returns the kill for an application that was seen to commit an input before its output was acknowledged."""
        return self._kill_at("unacknowledged")

    def pause(self) -> Trial:
        """Returns the pause. It repeats itself if it makes no zombie."""
        if self._usage.is_group_member:
            step = step_of("pause-instance at=fetch", self._rng, duration_s=DOWN_S)
        else:
            step = step_of("pause-instance", self._rng, duration_s=LONE_PAUSE_S)
        return Trial(name="instance/pause", steps=[step], purpose="the pause of an instance", attempts=1)

    def untested(self) -> list[str]:
        """Returns what these faults leave out."""
        if not self.outages:
            return []
        texts = [f"An outage longer than {max(self.outages.values()):.0f} s. Later seeds have longer ones, and --outage sets the length."]
        if other_topics := [topic for topic in self._usage.written_topics if topic not in self.outages]:
            texts.append(f"An outage of only {' or '.join(other_topics)}. Other seeds choose other topics.")
        return texts

    def _aimed_kills(self) -> list[Trial]:
        usage = self._usage
        moments = []
        if usage.has_plain_commits:
            # The brokers cannot hold back an output that goes elsewhere, so one kill may come just when the application's buffer is empty.
            moments += ["commit"] * (1 if usage.sends else REPEATED_KILLS)
            moments.append("output")
        if usage.has_transactions:
            moments.append("transaction")
        if usage.consumes and not moments:
            moments.append("fetch")
        if usage.consumes:
            moments += ["handler"] * REPEATED_KILLS
        return [self._kill_at(moment) for moment in moments]

    def _random_kills(self) -> list[Trial]:
        """Returns kills at random times. They are all that can hit the handler of an input that does not come from a topic."""
        count = 1 if self._usage.consumes or not self._has_input else 4
        latest_s = min(RARE_COMMITS_S, max(1.0, self._commit_interval_s))
        trials = []
        for _ in range(count):
            step = step_of("kill-instance", self._rng, at_s=self._rng.uniform(0, latest_s), duration_s=DOWN_S)
            trials.append(Trial(name="instance/kill-at-random", steps=[step], purpose="a crash at a random time", is_essential=True))
        return trials

    def _outage_kills(self) -> list[Trial]:
        trials = []
        for topic, outage_s in self.outages.items():
            step = step_of(f"kill-instance-in-outage any {round(1000 * outage_s)} ms topic={topic}", self._rng, duration_s=DOWN_S)
            # The application may write another topic, such as one for dead letters, too rarely for an outage to hit it.
            is_busiest = topic == self._usage.written_topics[0]
            attempts = MAX_ATTEMPTS if is_busiest else 1
            trials.append(
                Trial(
                    name=f"instance/outage/{topic}",
                    steps=[step],
                    purpose=f"a crash in an outage of {topic}",
                    is_essential=is_busiest,
                    attempts=attempts,
                )
            )
        return trials

    def _choose_outages(self) -> dict[str, float]:
        """Chooses the busiest topic and a few others. The longest outage goes to each of them in turn, from seed to seed."""
        topics: Sequence[str] = self._usage.written_topics
        # An application that makes its own records would lose its buffer in the crash, and nothing says that it must not.
        if not topics or not self._outage_s or not (self._usage.consumes or self._has_input):
            return {}
        other_count = min(len(topics) - 1, 1 if self._commits_slowly else len(FURTHER_OUTAGES_S))
        chosen = [topics[0], *self._rng.sample(sorted(topics[1:]), other_count)]
        first = (self._seed - 1) % len(chosen)
        lengths_s = [self._outage_s, *(min(length_s, self._outage_s) for length_s in FURTHER_OUTAGES_S)]
        return dict(zip(chosen[first:] + chosen[:first], lengths_s, strict=False))

    def _restart(self) -> Trial:
        """Returns a graceful restart. In a group it begins a rebalance, unless the member is static, so a miss is not repeated."""
        text = "kill-instance at=rebalance" if self._usage.is_group_member else "restart-instance"
        return Trial(name="instance/restart", steps=[step_of(text, self._rng, duration_s=DOWN_S)], purpose="a graceful restart", attempts=1)

    def _kill_at(self, moment: str) -> Trial:
        step = step_of(f"kill-instance at={moment}", self._rng, duration_s=DOWN_S)
        return Trial(name=f"instance/kill-at-{moment}", steps=[step], purpose=f"a crash {MOMENTS[moment]}", is_essential=True)
