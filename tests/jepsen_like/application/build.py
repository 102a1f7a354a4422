"""Builds observations by hand. Every call takes the time of its event, and calls must be in order of time."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence

from jepsen_like.application.analysis import analyze
from jepsen_like.application.logs import OFFSETS_TOPIC
from jepsen_like.application.observations import (
    Broker,
    Commit,
    Connection,
    Delivery,
    End,
    FaultSpan,
    Leadership,
    Lookup,
    Marker,
    MemberAction,
    MemberEvent,
    Observations,
    Partition,
    Position,
    Process,
    Request,
    Send,
)
from jepsen_like.application.verdict import Criteria, Ending, Verdict
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.storage.record_batch import Record, build_batch, read_header

ORDERS, INVOICES = Partition("orders", 0), Partition("invoices", 0)


class Run:
    """A run of 100 s with one partition, which node 1 leads at first, and a fault from 10 s to 15 s."""

    def __init__(self) -> None:
        self.fault = FaultSpan(kind="kill", text="kill node 1", at_s=10, until_s=15, nodes=(1,))
        self.seen = Observations(end_s=100, faults=[self.fault])
        self.seen.leaderships.append(Leadership(partition=ORDERS, broker=Broker(1), epoch=0, epochs=[(0, 0)], at_s=0))
        self.end_offset = 0
        self._other_ends: Counter[Partition] = Counter()

    @property
    def leader(self) -> Leadership:
        return self.seen.leaderships[-1]

    def verdict(self, ending: Ending | None = None, criteria: Criteria | None = None) -> Verdict:
        return analyze(self.seen, ending or Ending(), criteria or Criteria())

    def found(self) -> dict[str, int]:
        """Returns the count of each kind of finding. Unless a test sets `healed_s`, the run ends without waiting for the clients."""
        return {each.kind.name: each.count for each in self.verdict().findings}

    def elect(self, at_s: float, node: int, *, lost_s: float = 10, keeps: int | None = None, epochs: Sequence[Sequence[int]] = ()) -> None:
        """Elects a leader that has the first `keeps` offsets, or all."""
        old = self.leader
        old.until_s = lost_s
        self.end_offset = self.end_offset if keeps is None else keeps
        epochs = epochs or [*(each for each in old.epochs if each[1] < self.end_offset), (old.epoch + 1, self.end_offset)]
        self.seen.leaderships.append(Leadership(partition=ORDERS, broker=Broker(node), epoch=old.epoch + 1, epochs=epochs, at_s=at_s))

    def request(
        self, at_s: float, key: int, *, client: str = "app", connection: int = 1, error: int = 0, took_s: float = 0.001
    ) -> Connection:
        where = Connection(self.leader.broker, connection)
        self.seen.requests.append(Request(client=client, connection=where, api_key=key, at_s=at_s, responded_s=at_s + took_s, error=error))
        return where

    def send(
        self,
        at_s: float,
        values: Sequence[str],
        *,
        created_s: Sequence[float] = (),
        acks: int = -1,
        connection: int = 1,
        responds: bool = True,
        error: int = 0,
        stored: bool = True,
        sequence: int = -1,
        is_transactional: bool = False,
        client: str = "app",
        key: bytes | None = None,
        partition: Partition = ORDERS,
    ) -> None:
        """Sends one record for each letter or item in `values`."""
        times = created_s or [at_s] * len(values)
        records = [Record(0, int(created * 1000), key, value.encode()) for created, value in zip(times, values, strict=True)]
        producer_id = 7 if sequence >= 0 else -1
        batch = build_batch(records, producer_id=producer_id, base_sequence=sequence, is_transactional=is_transactional)
        self.seen.sends.append(
            Send(
                client=client,
                connection=self.request(at_s, ApiKey.PRODUCE, client=client, connection=connection, error=error),
                partition=partition,
                at_s=at_s,
                acks=acks,
                header=read_header(batch),
                batch=batch,
                responded_s=at_s + 0.001 if responds and acks else None,
                error=error,
                offset=self._append(partition, len(values)) if stored else None,
                leader_epoch=self.leader.epoch,
            )
        )

    def _append(self, partition: Partition, count: int) -> int:
        """Returns the first of the offsets that it takes."""
        if partition == ORDERS:
            self.end_offset += count
            return self.end_offset - count
        self._other_ends[partition] += count
        return self._other_ends[partition] - count

    def feed(self, at_s: float, values: Sequence[str]) -> None:
        """Produces input as the run does."""
        self.send(at_s, values)
        self.seen.requests.pop()
        self.seen.inputs.append(self.seen.sends.pop())

    def end_transaction(self, at_s: float, *, commits: bool, partition: Partition = INVOICES) -> None:
        self.request(at_s, ApiKey.END_TXN, connection=70)
        for each in (partition, Partition(OFFSETS_TOPIC, 0)):
            offset = self._append(each, 1)
            self.seen.markers.append(Marker(partition=each, at_s=at_s, offset=offset, leader_epoch=0, producer_id=7, is_commit=commits))

    def restart(self, at_s: float) -> None:
        """Kills the application, which closes its connections, and starts it again a second later."""
        self.seen.closed_s.update({request.connection: at_s for request in self.seen.requests})
        self.seen.processes[:] = [Process(instance=1, at_s=0, until_s=at_s, end=End.KILLED), Process(instance=1, at_s=at_s + 1)]
        self.seen.faults.append(FaultSpan(kind="kill-instance", text="kill instance 1", at_s=at_s - 0.1, until_s=at_s + 2, instance=1))

    def fetch(self, at_s: float, offset: int, end_offset: int | None = None, *, client: str = "app", error: int = 0) -> None:
        where = self.request(at_s, ApiKey.FETCH, client=client, connection=50, error=error)
        self.seen.positions.append(
            Position(client=client, connection=where, partition=ORDERS, at_s=at_s, until_s=at_s + 0.5, offset=offset, error=error)
        )
        if end_offset is not None:
            self.seen.deliveries.append(Delivery(client=client, partition=ORDERS, at_s=at_s, start_offset=offset, end_offset=end_offset))

    def commit(self, at_s: float, offset: int, *, client: str = "app", is_member: bool = True, is_transactional: bool = False) -> None:
        self.request(at_s, ApiKey.OFFSET_COMMIT, client=client, connection=60)
        self.seen.commits.append(
            Commit(
                client=client,
                group="g",
                partition=ORDERS,
                at_s=at_s,
                offset=offset,
                is_member=is_member,
                is_transactional=is_transactional,
                producer_id=7 if is_transactional else -1,
            )
        )

    def lookup(self, at_s: float, offset: int, *, group: str | None = None, client: str = "app") -> None:
        self.seen.lookups.append(Lookup(client=client, partition=ORDERS, at_s=at_s, offset=offset, group=group))

    def member(
        self, at_s: float, action: MemberAction, member: str = "m", generation: int = 1, *, client: str = "app", is_static: bool = False
    ) -> Connection:
        where = self.request(at_s, ApiKey.HEARTBEAT, client=client, connection=60)
        self.seen.member_events.append(
            MemberEvent(
                client=client,
                connection=where,
                group="g",
                member=member,
                at_s=at_s,
                action=action,
                generation=generation,
                is_static=is_static,
            )
        )
        return where

    def join(self, at_s: float, *, resumes_at: int = -1, generation: int = 1, client: str = "app") -> None:
        """Joins the group and reads its committed offset."""
        self.member(at_s, MemberAction.JOIN, f"m{generation}", generation, client=client)
        self.lookup(at_s + 0.01, resumes_at, group="g", client=client)


def working() -> Run:
    """Returns a run whose producer works before, during and after the fault."""
    run = Run()
    for at_s, value in ((9.5, "a"), (12, "b"), (20, "c")):
        run.send(at_s, value)
    return run
