"""The rule "every role": each leadership fault hits each role that the application depends on, in each situation."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from random import Random
from typing import NamedTuple

from jepsen_like.application.activity import produces_steadily, since
from jepsen_like.application.cells import ROLES, Cell
from jepsen_like.application.faults.broker_plan import leader_of, used_partitions
from jepsen_like.application.faults.followers import consumer_racks
from jepsen_like.application.faults.role_table import COORDINATOR_CRASHES, ROLE_FAULTS, SITUATIONS, Role, RoleFault
from jepsen_like.application.faults.situations import RoundOptions, Situation, possible_situations
from jepsen_like.application.faults.trials import Duration, Trial, chosen_by, step_of, usage_of
from jepsen_like.application.observations import Observations
from jepsen_like.application.thresholds import RARE_COMMITS_S
from raftkafka.faults.kinds import KINDS
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.protocol.registry import APIS


class _Case(NamedTuple):
    roles: Sequence[Role]
    situation: Situation


class RolePlan:
    """Derives the trials from the partitions, groups and transactions that the brokers have seen."""

    def __init__(self, seen: Observations, options: RoundOptions, *, seed: int) -> None:
        usage = usage_of(seen)
        self._options = options
        self._seed = seed
        self._rng = Random(f"leadership faults {seed}")
        self._situations = possible_situations(seen, options, self._rng)
        self._measured = seen.measured
        self._api_keys = {request.api_key for request in seen.requests} | seen.other_api_keys
        self._consumer_racks = consumer_racks(seen)

        used = used_partitions(seen)
        delivered = {delivery.partition for delivery in since(seen.deliveries, seen.measured.steady_s)}
        delivered_inputs = delivered & {send.partition for send in seen.inputs}
        self._partitions = {
            Role.INPUT: [partition for partition in used if partition in (delivered_inputs or delivered)],
            Role.OUTPUT: [partition for partition in used if partition.topic in usage.written_topics[:1]],
        }
        self._roles = {role for role, partitions in self._partitions.items() if partitions} | set(map(Role, usage.coordinators))
        if self._consumer_racks & options.racks:
            self._roles.add(Role.FOLLOWER)

    def cells(self) -> list[Cell]:
        """Returns the cells of the application's roles, including those that the options of this run rule out."""
        return [cell for fault in ROLE_FAULTS for case in self._all_cases(fault) for cell in _cells_of(fault, case)]

    def default_trials(self, faults: Iterable[RoleFault]) -> list[Trial]:
        """Returns one trial for each of these faults. The seed chooses its role and its situation."""
        trials = []
        for fault in faults:
            if fault.is_default and (cases := self._possible_cases(fault)):
                trials.append(self._trial(fault.name, fault, chosen_by(self._seed, cases)))
        return trials

    def all_trials(self) -> list[Trial]:
        trials = []
        for fault in ROLE_FAULTS:
            for case in self._possible_cases(fault):
                role = "" if fault.hits_all_roles else f"/{case.roles[0]}"
                trials.append(self._trial(f"{fault.name}{role}/{case.situation.word}", fault, case))
        return trials

    def untested(self) -> list[str]:
        """Returns what the options of this run rule out."""
        texts = []
        if not self._options.may_crash:
            texts.append("Faults during a start or a shutdown, because the run may not crash the application.")
        if not self._options.may_change_load:
            texts.append("Faults in a pause or a burst of the input. They need an input that is not a short file.")
        if not self._options.may_change_ports:
            texts.append("A broker that returns at another address, because --port fixes the ports.")
        if Role.INPUT in self._roles and not self._options.may_lose_data:
            texts.append("A log that is truncated and grows again before a consumer returns. That needs --data-loss.")
        if self._options.may_lose_data and Role.INPUT not in self._roles:
            texts.append("A log that is truncated and grows again, because the application reads no topic.")
        for rack in sorted(self._consumer_racks - self._options.racks):
            texts.append(f"Fetching from a follower in the rack {rack[:100]!r}, because no broker is in it. Name it in --racks.")
        return texts

    def _all_cases(self, fault: RoleFault) -> list[_Case]:
        roles = [role for role in fault.roles if role in self._roles]
        cases = []
        for together in [roles] if fault.hits_all_roles else [[role] for role in roles]:
            for situation in dict.fromkeys([fault.first, *Situation]):
                # A fault that ends by itself needs steady input for that.
                suits_fault = fault.duration is not Duration.FIXED or situation is Situation.BUSY
                can_occur = situation is not Situation.REBALANCE or situation in self._situations
                if suits_fault and can_occur and any(situation in SITUATIONS[role] for role in together):
                    cases.append(_Case(together, situation))
        return cases

    def _possible_cases(self, fault: RoleFault) -> list[_Case]:
        if KINDS[fault.kind].loses_records and not self._options.may_lose_data:
            return []
        if fault.kind == "change-port" and not self._options.may_change_ports:
            return []
        return [case for case in self._all_cases(fault) if case.situation in self._situations]

    def _trial(self, name: str, fault: RoleFault, case: _Case) -> Trial:
        duration_s = fault.duration_s + (self._options.failover_s if KINDS[fault.kind].needs_detection else 0.0)
        texts = dict.fromkeys(self._text_of(fault, role, case.situation) for role in case.roles)
        first, *others = (step_of(text, self._rng, duration_s=duration_s) for text in texts)
        causes = self._situations[case.situation]
        awaited = next((step.fault for step in causes if KINDS[step.fault.kind].alters_responses), None)
        is_in_round = all(name != crash.name for crash in COORDINATOR_CRASHES)
        return Trial(
            name=name,
            purpose=f"{fault.purpose} ({', '.join(role.replace('-', ' ') for role in case.roles)}) {case.situation.value}",
            steps=[first],
            meanwhile=[*others, *causes],
            load=case.situation.load,
            duration=fault.duration,
            awaits_recovery=True,
            attempts=1 if is_in_round else 2,
            is_in_round=is_in_round,
            needs_commits=Role.GROUP in case.roles or not is_in_round,
            aims_at_serving_follower=Role.FOLLOWER in case.roles,
            cells=dict.fromkeys(_cells_of(fault, case), awaited),
        )

    def _text_of(self, fault: RoleFault, role: Role, situation: Situation) -> str:
        if role not in self._partitions:
            api_key = self._next_request(role, situation)
            return fault.text.format(role=role, request=role if api_key is None else f"all api={APIS[api_key].name}")
        partition = self._rng.choice(self._partitions[role])
        leader = leader_of(partition)
        awaits_write = role is Role.OUTPUT and produces_steadily(self._measured)
        request = f"all topic={partition.topic}" if awaits_write else leader
        return fault.text.format(role=leader, request=request, topic=partition.topic, partition=partition.number)

    def _next_request(self, role: Role, situation: Situation) -> int | None:
        """Returns a request that a coordinator soon gets. It is in flight for only a millisecond, so a crash must wait for it."""
        candidates: Sequence[int] = ()
        commits_often = (self._measured.commit_interval_s or 0.0) <= RARE_COMMITS_S
        match role, situation:
            case Role.GROUP, Situation.START:
                candidates = [ApiKey.OFFSET_FETCH]
            case Role.GROUP, Situation.REBALANCE:
                candidates = [ApiKey.SYNC_GROUP]
            case Role.GROUP, Situation.BUSY if commits_often:
                candidates = [ApiKey.OFFSET_COMMIT, ApiKey.TXN_OFFSET_COMMIT]
            case Role.TRANSACTION, Situation.START:
                candidates = [ApiKey.INIT_PRODUCER_ID]
            case Role.TRANSACTION, _ if commits_often:
                candidates = [ApiKey.END_TXN]
        return next((api_key for api_key in candidates if api_key in self._api_keys), None)


def _cells_of(fault: RoleFault, case: _Case) -> list[Cell]:
    return [Cell(ROLES, fault.kind, role.value, case.situation.word) for role in case.roles if case.situation in SITUATIONS[role]]
