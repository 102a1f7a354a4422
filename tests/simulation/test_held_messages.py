"""A hold delays a message that is chosen by its type until an event, keeps TCP's order, and delivers after the sender has given up."""

from __future__ import annotations

import random
from functools import partial

import attrs
import pytest

from raftkafka.faults.kinds import RELEASE_EVENTS, InvalidFault
from raftkafka.faults.message_types import MESSAGE_TYPES
from raftkafka.simulation.events import EventHeap
from raftkafka.simulation.faults import Fault, FaultPlan
from raftkafka.simulation.faults.release_events import DISCONNECT, EVENT_TESTS
from raftkafka.simulation.holds import Envelope, Hold
from raftkafka.simulation.network import Network, NetworkSettings, Side
from raftkafka.simulation.profiles import load_profile
from raftkafka.simulation.run import Result, run_seed
from raftkafka.simulation.trace import Trace


class Host:
    """A machine that accepts every connection, and records what arrives. A message's bytes are also its type."""

    def __init__(self) -> None:
        self.arrived: list[str] = []

    def powered(self) -> bool:
        return True

    def accept(self, side: Side, port: int) -> bool:
        side.receiver = self
        return True

    def received(self, side: Side, data: bytes) -> None:
        self.arrived.append(data.decode())

    def closed(self, side: Side) -> None:
        self.arrived.append("closed")


class TwoHosts:
    """A sender and a receiver, and a hold that takes the first message of the type `marker`."""

    def __init__(self) -> None:
        self.heap = EventHeap()
        self.network = Network(self.heap, Trace(self.heap), random.Random(1), NetworkSettings())
        self.network.read_envelopes = lambda side, data: [Envelope(side.machine, side.peer_machine, data.decode())]
        self.sender, self.receiver = Host(), Host()
        self.network.add_machine("a", self.sender)
        self.network.add_machine("b", self.receiver)
        self.hold = Hold(takes=lambda envelope, stream: envelope.message_type == "marker" and not self.hold.queues)
        self.network.holds.add(self.hold)

    def connect(self) -> Side:
        sides: list[Side] = []
        self.network.connect("a", "b", 1, opened=sides.append, failed=pytest.fail)
        self.arrived()
        sides[0].receiver = self.sender
        return sides[0]

    def send(self, side: Side, *messages: str) -> None:
        for message in messages:
            self.network.send(side, message.encode())

    def arrived(self) -> list[str]:
        while self.heap.step():
            pass
        return self.receiver.arrived


def test_later_messages_of_the_connection_wait_behind_the_held_one() -> None:
    hosts = TwoHosts()
    hosts.send(hosts.connect(), "before", "marker", *"abcdefgh")
    assert hosts.arrived() == ["before"]
    hosts.network.holds.release(hosts.hold)
    assert hosts.arrived() == ["before", "marker", *"abcdefgh"]


@pytest.mark.parametrize("way", ["close", "reset", "exit"])
def test_held_message_arrives_after_its_sender_has_given_up_and_retried(way: str) -> None:
    hosts = TwoHosts()
    first = hosts.connect()
    hosts.send(first, "marker")
    network = hosts.network
    give_up = {"close": network.close, "reset": network.reset_one_end, "exit": lambda side: network.process_ended("a")}
    give_up[way](first)
    hosts.send(hosts.connect(), "marker", "next")
    assert hosts.arrived() == ["marker", "next"]
    assert hosts.sender.arrived == (["closed"] if way == "reset" else [])
    network.holds.release(hosts.hold)
    assert hosts.arrived() == ["marker", "next", "marker", "closed"]


def test_held_message_is_lost_if_its_receiver_has_exited() -> None:
    hosts = TwoHosts()
    hosts.send(hosts.connect(), "marker")
    hosts.network.process_ended("b")
    hosts.network.holds.release(hosts.hold)
    assert hosts.arrived() == []


@pytest.mark.parametrize(("in_order", "while_held"), [(True, []), (False, ["next"])])
def test_datagrams_overtake_a_held_one_unless_they_keep_their_order(in_order: bool, while_held: list[str]) -> None:
    hosts = TwoHosts()
    for name in ("marker", "next"):
        hosts.network.send_datagram("a", "b", partial(hosts.receiver.arrived.append, name), in_order=in_order, message_type=name)
    assert hosts.arrived() == while_held
    hosts.network.heal_all()
    assert hosts.arrived() == (["marker", "next"] if in_order else ["next", "marker"])


def test_hold_round_trips_through_text() -> None:
    line = "5 ms +900 hold-inbound n2 20 ms message=WriteTxnMarkersRequest until=leader-return reset=true"
    assert str(Fault.parse(line.replace("WriteTxn", "writetxn"))) == line


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ("message=WriteTxnMarkers", "Did you mean WriteTxnMarkersRequest?"),
        ("until=noon", "until must be one of: leader-change, "),
        ("reset=1", "reset must be true or false"),
        ("api=Fetch", "has no option api"),
    ],
)
def test_invalid_hold_is_rejected(options: str, message: str) -> None:
    with pytest.raises(InvalidFault) as raised:
        Fault.parse(f"5 ms +900 hold-inbound n2 {options}")
    assert message in str(raised.value)


def test_message_types_are_unique_and_every_release_event_is_recognized() -> None:
    assert len({each.lower() for each in MESSAGE_TYPES}) == len(MESSAGE_TYPES)
    assert {*EVENT_TESTS, DISCONNECT} == set(RELEASE_EVENTS)


def run_plan(plan: str) -> tuple[Result, list[str]]:
    """Runs the cluster of the lessons, in which n1 leads the only partition."""
    profile = load_profile("course")
    profile = attrs.evolve(profile, duration_ms=7_000, properties={**profile.properties, "replica.lag.time.max.ms": "1000"})
    lines: list[str] = []
    result = run_seed(1, profile=profile, plan=FaultPlan.parse(plan), sink=lines.append)
    assert result.violations == ()
    return result, lines


def time_of(lines: list[str], text: str) -> float:
    """Returns the time of the first line with this text after the first fault has begun."""
    first_fault = next(index for index, line in enumerate(lines) if "fault begins" in line)
    return next(float(line.split()[0]) for line in lines[first_fault:] if text in line)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("event", "faults", "sign"),
    [
        ("leader-change", "1000 ms +500 elect-leader n1 n2", "n2      became-leader partition=records-0"),
        ("leader-return", "1000 ms +500 elect-leader n1 n2", "n1      became-leader partition=records-0"),
        ("controller-change", "1000 ms +3000 isolate-controller all", "controller-active"),
        ("isr-change", "1000 ms +500 kill n2", "isr-expanded"),
        ("unfencing", "1000 ms +500 kill n1", "broker-unfenced node=1"),
        ("restart", "1000 ms +500 kill n1", "n1      registered"),
    ],
)
def test_messages_are_released_after_their_event(event: str, faults: str, sign: str) -> None:
    _, lines = run_plan(f"100 ms +6000 hold-outbound n1 30 ms message=FetchResponse until={event}\n{faults}")
    assert time_of(lines, "message-held message=FetchResponse sender=n1") < time_of(lines, sign)
    assert time_of(lines, f"messages-released message=FetchResponse count=1 after={event}") == pytest.approx(time_of(lines, sign) + 0.03)


@pytest.mark.slow
@pytest.mark.parametrize(("reset", "held_s"), [("true", 0.03), ("false", 3.03)])
def test_sender_disconnects_after_its_request_timeout_or_a_reset(reset: str, held_s: float) -> None:
    _, lines = run_plan(f"100 ms +6000 hold-inbound n1 30 ms message=ProduceRequest until=disconnect reset={reset}")
    assert time_of(lines, "after=disconnect") - time_of(lines, "message-held") == pytest.approx(held_s, abs=0.015)


@pytest.mark.slow
def test_hold_of_a_protocol_picks_only_its_types() -> None:
    result, _ = run_plan("\n".join(f"{500 * number} ms +100 hold-inbound n1 message=replication" for number in range(1, 6)))
    assert {fault.hold.message for fault in result.plan.faults} == {"ReplicaFetchRequest"}


@pytest.mark.slow
def test_hold_without_a_type_picks_one_and_the_resulting_plan_repeats_the_run() -> None:
    first, lines = run_plan("\n".join(f"{500 * number} ms +400 hold-inbound n1" for number in range(1, 13)))
    picked = {fault.hold.message for fault in first.plan.faults}
    assert len(picked) >= 3
    assert picked <= first.meetings.sent_types <= set(MESSAGE_TYPES)
    assert {"ReplicaFetchRequest", "FetchRequest", "ProduceResponse", "AppendRequest", "BrokerHeartbeat"} <= first.meetings.sent_types
    assert any("message-held" in line for line in lines)
    second, _ = run_plan(str(first.plan))
    assert second.digest == first.digest
