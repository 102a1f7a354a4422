"""The round of leadership faults, aimed at the leaders and the coordinators that the application uses.

After each of them, the application must resume all its work before the next one begins, because a further fault often cures a client that
is stuck.
"""

from __future__ import annotations

from random import Random

import attrs

from jepsen_like.application.activity import since
from jepsen_like.application.faults.broker_plan import BRIEF_S, SESSION_TIMEOUT_MS, leader_of, used_partitions
from jepsen_like.application.faults.followers import consumer_racks
from jepsen_like.application.faults.instance_plan import DOWN_S
from jepsen_like.application.faults.trials import Duration, Trial, rotated, step_of, usage_of
from jepsen_like.application.observations import Observations, Partition
from jepsen_like.application.thresholds import RARE_COMMITS_S
from raftkafka.protocol.api_keys import ApiKey

FLAPPING_S = 5.0
RESET_COUNT = 3
"""Fewer than the five retries with which some libraries give up."""
REASSIGNED_S = 3.0
OFFLINE_S = 5.0
"""How long a partition has no leader at least. That outlasts the few quick retries with which some libraries give up."""
METADATA_S = 3.0
"""How long the clients get wrong metadata."""
REGROWTH_LIMIT_S = 90.0
"""The fault ends sooner, when the log has grown."""


@attrs.frozen(kw_only=True)
class RoundOptions:
    """What the run may do, and what its cluster is like. `failover_s` is added to faults that the cluster detects only by a timeout."""

    may_crash: bool = False
    may_lose_data: bool = False
    may_change_ports: bool = True
    has_time_limit: bool = False
    racks: frozenset[str] = frozenset()
    failover_s: float = 0.0


class LeadershipPlan:
    """Chooses the round from the observations so far. Odd and even seeds swap the roles of the topics and of the silent broker."""

    def __init__(self, seen: Observations, options: RoundOptions, *, seed: int) -> None:
        self._usage = usage_of(seen)
        self._options = options
        self._rng = Random(f"leadership faults {seed}")
        self._seed = seed
        self._is_odd_seed = seed % 2 == 1
        recent_api_keys = (
            {request.api_key for request in since(seen.requests, seen.requests[-1].at_s - RARE_COMMITS_S)} if seen.requests else set()
        )
        commit_interval_s = seen.measured.commit_interval_s
        self._commits_often = commit_interval_s is not None and commit_interval_s <= RARE_COMMITS_S
        self._ends_transactions_often = ApiKey.END_TXN in recent_api_keys
        self._commits_in_transactions = any(commit.is_transactional and commit.is_member for commit in seen.commits)
        self._consumer_racks = consumer_racks(seen)
        self._used = used_partitions(seen)
        delivered = {delivery.partition for delivery in since(seen.deliveries, seen.measured.steady_s)}
        input_partitions = {send.partition for send in seen.inputs}
        busiest_topics = self._usage.written_topics[:1]
        self._read = [partition for partition in self._used if partition in (delivered & input_partitions or delivered)]
        self._written = [partition for partition in self._used if partition.topic in busiest_topics]

    def trials(self) -> list[Trial]:
        """Returns one round. With a time limit, the graceful faults always come first, because there may be room for only a few."""
        elections = [self._flapping(), *self._follower_faults(), *self._overtaken_validation(), *self._coordinator_moves()]
        broker_faults = [
            self._rolling_restart(),
            self._reassignment(),
            *self._new_address(),
            *self._stale_metadata(),
            *self._crashes(),
            self._isolation(),
            self._silence(),
        ]
        topic_faults = [*self._outages(), *self._truncation(), *self._incomplete_metadata()]
        if self._options.has_time_limit:
            return [*elections, *broker_faults, *topic_faults]
        return rotated([elections, broker_faults, topic_faults], seed=self._seed)

    def untested(self) -> list[str]:
        """Returns what a round with this seed leaves out."""
        texts = []
        if self._usage.is_group_member:
            silent = "group coordinator" if self._is_odd_seed else "partition leader"
            texts.append(f"A silent {silent}, unless it happened to be on the paused broker. The next seed aims at one.")
        if self._read and self._written:
            role = "writes" if self._is_odd_seed else "reads"
            texts.append(f"Metadata that lacks a topic which the application {role}. The next seed aims at one.")
        if not self._options.may_crash:
            texts.append("A restart of the application while a topic has no leader, because the run may not crash it.")
        if not self._options.may_change_ports:
            texts.append("A broker that returns at another address, because --port fixes the ports.")
        if self._read and not self._options.may_lose_data:
            texts.append("A log that is truncated and grows again before a consumer returns. That needs --data-loss.")
        if self._options.may_lose_data and not self._read:
            texts.append("A log that is truncated and grows again, because the application reads no topic.")
        for rack in sorted(self._consumer_racks - self._options.racks):
            texts.append(f"Fetching from a follower in the rack {rack[:100]!r}, because no broker is in it. Name it in --racks.")
        return texts

    def _flapping(self) -> Trial:
        step = step_of("flap-leader all 300 ms", self._rng, duration_s=FLAPPING_S)
        return Trial(
            name="leadership/flap-leaders", steps=[step], purpose="quick successive leader elections", attempts=1, awaits_recovery=True
        )

    def _overtaken_validation(self) -> list[Trial]:
        """Returns two elections during which a consumer cannot validate its position, so that the second overtakes the validation.

        A broker returns this error if the client has learned of its election before the broker itself.
        """
        if not self._read:
            return []
        rejection = step_of("inject-error all api=OffsetForLeaderEpoch error=NOT_LEADER_OR_FOLLOWER", self._rng, duration_s=BRIEF_S)
        elections = step_of("elect-leader all", self._rng, duration_s=REASSIGNED_S)
        meanwhile = [elections]
        if self._commits_in_transactions:
            # After the abort, the consumer must rewind while it is still validating its former position.
            abort = "inject-error all api=TxnOffsetCommit error=ILLEGAL_GENERATION times=1"
            meanwhile.append(step_of(abort, self._rng, duration_s=REASSIGNED_S))
        purpose = "an election during the validation of a position"
        return [
            Trial(
                name="leadership/election-in-validation",
                steps=[rejection],
                purpose=purpose,
                attempts=1,
                duration=Duration.FROM_EFFECT,
                meanwhile=meanwhile,
            )
        ]

    def _coordinator_moves(self) -> list[Trial]:
        """Returns quick moves of the coordinators amid connection resets. A client's races show only if it must reconnect many times."""
        targets = ["group-coordinator"] if self._usage.is_group_member or self._usage.has_plain_commits else []
        targets += ["transaction-coordinator"] if self._usage.has_transactions else []
        if not targets:
            return []
        steps = [step_of(f"flap-leader {target} 500 ms", self._rng, duration_s=FLAPPING_S) for target in targets]
        for number in range(1, RESET_COUNT + 1):
            at_s = number * FLAPPING_S / (RESET_COUNT + 1)
            steps.append(step_of("drop-client-connections all", self._rng, at_s=at_s, duration_s=0.1))
        return [
            Trial(
                name="leadership/flap-coordinators",
                steps=steps,
                purpose="quick successive moves of a coordinator",
                attempts=1,
                awaits_recovery=True,
            )
        ]

    def _follower_faults(self) -> list[Trial]:
        """Returns the faults of a follower from which the application fetches. They follow the elections, which spread the leaders."""
        if not self._consumer_racks & self._options.racks:
            return []
        restart = step_of("stop follower", self._rng, duration_s=BRIEF_S)
        reassignment = step_of("reassign-follower follower", self._rng, duration_s=REASSIGNED_S)
        trials = [
            Trial(
                name="leadership/restart-follower",
                steps=[restart],
                purpose="the restart of a follower that serves a consumer",
                duration=Duration.UNTIL_RECOVERED,
            ),
            Trial(
                name="leadership/reassign-follower",
                steps=[reassignment],
                purpose="the reassignment of a follower that serves a consumer",
                duration=Duration.UNTIL_ADAPTED,
            ),
        ]
        return [attrs.evolve(trial, attempts=1, aims_at_serving_follower=True) for trial in trials]

    def _rolling_restart(self) -> Trial:
        step = step_of("rolling-restart all", self._rng, duration_s=BRIEF_S)
        return Trial(
            name="leadership/rolling-restart",
            steps=[step],
            purpose="a graceful shutdown and restart of each broker",
            attempts=1,
            awaits_recovery=True,
        )

    def _reassignment(self) -> Trial:
        steps = []
        for partition in self._one_of_each(self._read, self._written):
            steps.append(step_of(f"reassign {leader_of(partition)}", self._rng, duration_s=REASSIGNED_S))
        steps = steps or [step_of("reassign leader", self._rng, duration_s=REASSIGNED_S)]
        return Trial(name="leadership/reassign", steps=steps, purpose="a reassignment", attempts=1, awaits_recovery=True)

    def _crashes(self) -> list[Trial]:
        """Returns crashes after which the brokers still name the dead one for a while. In the earlier crashes, they did not."""
        usage = self._usage
        targets = {"leader": self._any_leader(self._read)}
        # A commit is in flight for only a millisecond, so the crash waits for one, unless they are rare.
        if usage.is_group_member or usage.has_plain_commits:
            commit_api = "OffsetCommit" if usage.has_plain_commits else "TxnOffsetCommit"
            targets["group-coordinator"] = f"all api={commit_api}" if self._commits_often else "group-coordinator"
        if usage.has_transactions:
            targets["transaction-coordinator"] = "all api=EndTxn" if self._ends_transactions_often else "transaction-coordinator"
        trials = []
        for role, target in targets.items():
            step = step_of(f"kill-undetected {target}", self._rng, duration_s=self._detection_s())
            name = f"leadership/kill-{role}-undetected"
            purpose = f"a crash of a {role.replace('-', ' ')} that is detected late"
            needs_commits = role == "group-coordinator"
            trials.append(
                Trial(name=name, steps=[step], purpose=purpose, attempts=1, duration=Duration.UNTIL_RECOVERED, needs_commits=needs_commits)
            )
        return trials

    def _silence(self) -> Trial:
        pauses_coordinator = self._usage.is_group_member and not self._is_odd_seed
        target = "group-coordinator" if pauses_coordinator else self._any_leader(self._used)
        step = step_of(f"pause {target}", self._rng, duration_s=self._detection_s())
        name = "leadership/pause-broker"
        purpose = "a paused broker that stays silent"
        return Trial(
            name=name, steps=[step], purpose=purpose, attempts=1, duration=Duration.UNTIL_RECOVERED, needs_commits=pauses_coordinator
        )

    def _isolation(self) -> Trial:
        step = step_of(f"isolate {self._any_leader(self._used)}", self._rng, duration_s=self._detection_s())
        return Trial(
            name="leadership/isolate-leader",
            steps=[step],
            purpose="a broker that is isolated from the other nodes",
            attempts=1,
            awaits_recovery=True,
        )

    def _stale_metadata(self) -> list[Trial]:
        if not self._used:
            return []
        partition = self._rng.choice(self._read or self._used)
        step = step_of(f"stale-metadata follower:{partition.topic}:{partition.number}", self._rng, duration_s=METADATA_S)
        return [
            Trial(name="leadership/stale-metadata", steps=[step], purpose="outdated metadata", attempts=1, duration=Duration.FROM_EFFECT)
        ]

    def _incomplete_metadata(self) -> list[Trial]:
        """Returns the loss of one topic from the metadata. If a producer lost its topic too, its exit would hide a stuck consumer."""
        first, second = self._in_order_of_the_seed()
        if not first and not second:
            return []
        topic = self._rng.choice(first or second).topic
        step = step_of(f"incomplete-metadata any topic={topic}", self._rng, duration_s=METADATA_S)
        return [
            Trial(
                name="leadership/incomplete-metadata",
                steps=[step],
                purpose="incomplete metadata",
                attempts=1,
                duration=Duration.FROM_EFFECT,
            )
        ]

    def _new_address(self) -> list[Trial]:
        if not self._options.may_change_ports:
            return []
        step = step_of(f"change-port {self._any_leader(self._read)}", self._rng, duration_s=BRIEF_S)
        return [
            Trial(
                name="leadership/change-port",
                steps=[step],
                purpose="a broker's move to another port",
                attempts=1,
                duration=Duration.UNTIL_ADAPTED,
            )
        ]

    def _truncation(self) -> list[Trial]:
        """Returns the fault that loses records. An application may exit if it notices that its position has been truncated."""
        if not self._options.may_lose_data or not self._read:
            return []
        step = step_of(f"truncate-and-regrow {self._any_leader(self._read)}", self._rng, duration_s=REGROWTH_LIMIT_S)
        return [
            Trial(
                name="leadership/truncate-and-regrow",
                steps=[step],
                purpose="a log that is truncated and grows again",
                attempts=1,
                awaits_recovery=True,
            )
        ]

    def _outages(self) -> list[Trial]:
        """Returns a partition and then a topic without a leader. An instance restarts in the latter, which also causes a rebalance."""
        first, second = self._in_order_of_the_seed()
        if not first and not second:
            return []
        partition = self._rng.choice(first or second)
        topic = self._rng.choice(second or first).topic
        one_partition = step_of(f"offline-partition {leader_of(partition)}", self._rng, duration_s=OFFLINE_S)
        whole_topic = step_of(f"offline-topic leader:{topic}", self._rng, duration_s=OFFLINE_S)
        restart = [step_of("kill-instance", self._rng, duration_s=DOWN_S)] if self._options.may_crash else []
        return [
            Trial(
                name="leadership/offline-partition",
                steps=[one_partition],
                purpose="a partition without a leader",
                attempts=1,
                duration=Duration.FROM_EFFECT,
            ),
            Trial(
                name="leadership/offline-topic",
                steps=[whole_topic],
                purpose="a topic without leaders",
                attempts=1,
                duration=Duration.FROM_EFFECT,
                meanwhile=restart,
            ),
        ]

    def _in_order_of_the_seed(self) -> tuple[list[Partition], list[Partition]]:
        return (self._read, self._written) if self._is_odd_seed else (self._written, self._read)

    def _detection_s(self) -> float:
        """Returns how long a broker must be silent until the controller has replaced it."""
        return SESSION_TIMEOUT_MS / 1000 + 1 + self._options.failover_s

    def _any_leader(self, partitions: list[Partition]) -> str:
        candidates = partitions or self._used
        return leader_of(self._rng.choice(candidates)) if candidates else "leader"

    def _one_of_each(self, *choices: list[Partition]) -> list[Partition]:
        return list(dict.fromkeys(self._rng.choice(partitions) for partitions in choices if partitions))
