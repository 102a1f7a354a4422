"""The connections between nodes: when peers are dialed, and how closed connections and restarted peers are detected."""

from __future__ import annotations

from collections.abc import Sequence

from raftkafka.base.ids import NodeId
from raftkafka.broker.effects import CloseLink, LinkId, NodeEffect, OpenLink
from raftkafka.broker.network.connection import Connection
from raftkafka.broker.quorum.control_frames import Hello, encode_control
from raftkafka.broker.quorum.control_links import CONTACT_DELAY_MS, REDIAL_BACKOFF_MS, ControlLinks

TO_2 = LinkId("control/2")
PROBE_4 = LinkId("probe/4")
CONTACT = LinkId("contact/0")


class Net:
    """Node 1 with the voters 2 and 3. `gone` records the peers that are reported as restarted or unreachable."""

    def __init__(self, *, voters: Sequence[int] = (1, 2, 3), contacts: Sequence[tuple[str, int]] = ()) -> None:
        self.effects: list[NodeEffect] = []
        self.learned: list[NodeId] = []
        self.gone: list[tuple[int, bytes | None]] = []
        self.links = ControlLinks(
            hello=Hello(cluster_id="c", node_id=NodeId(1), incarnation_id=b"1" * 16),
            peers={NodeId(n): ("127.0.0.1", 9000 + n) for n in voters},
            contacts=contacts,
            learned=self.learned.append,
            emit=self.effects.append,
            schedule_flush=lambda connection: None,
            restarted=lambda node_id, incarnation_id: self.gone.append((node_id, incarnation_id)),
            unreachable=lambda node_id: self.gone.append((node_id, None)),
        )

    def start(self, voters: Sequence[int] = ()) -> None:
        """Starts the links. `voters` are the voters that are stored on disk."""
        self.links.start({NodeId(n): ("127.0.0.1", 9000 + n) for n in voters}, 1_000)

    def dialed(self) -> list[LinkId]:
        """Returns the links that were dialed since the last call."""
        dialed = [effect.link_id for effect in self.effects if isinstance(effect, OpenLink)]
        self.effects.clear()
        return dialed

    def greeted_by(self, node_id: int, incarnation: bytes) -> Connection:
        connection = Connection(listener="CONTROLLER", peer="127.0.0.1:50000")
        hello = Hello(cluster_id="c", node_id=NodeId(node_id), incarnation_id=incarnation)
        self.links.connection_frame(connection, memoryview(encode_control(hello)[4:]))
        return connection


def test_long_lived_link_is_redialed_at_once() -> None:
    net = Net()
    net.links.link_opened(TO_2, 1_000)
    assert net.links.link_closed(TO_2, refused=False, now_ms=1_000 + REDIAL_BACKOFF_MS) == 2
    assert net.dialed() == [TO_2]


def test_peer_that_closes_every_connection_is_redialed_with_backoff() -> None:
    net = Net()
    now_ms = 1_000
    attempts = 0
    net.start()
    while now_ms < 2_000:
        for link_id in net.dialed():
            if link_id == TO_2:
                attempts += 1
                net.links.link_opened(TO_2, now_ms)
                net.links.link_closed(TO_2, refused=False, now_ms=now_ms)
        now_ms += 1
        net.links.tick(now_ms)
    assert attempts <= 1_000 // REDIAL_BACKOFF_MS + 1


def test_only_one_probe_per_node_is_in_flight() -> None:
    net = Net()
    net.links.probe(NodeId(4), "127.0.0.1", 9004)
    net.links.probe(NodeId(4), "127.0.0.1", 9004)
    assert net.dialed() == [PROBE_4]
    net.links.link_closed(PROBE_4, refused=False, now_ms=0)
    net.links.probe(NodeId(4), "127.0.0.1", 9004)
    assert net.dialed() == [PROBE_4]
    net.links.link_opened(PROBE_4, 0)
    net.links.probe(NodeId(4), "127.0.0.1", 9004)
    assert net.dialed() == [PROBE_4]


def test_new_incarnation_id_reports_a_restart() -> None:
    net = Net()
    net.greeted_by(2, b"a" * 16)
    net.greeted_by(2, b"a" * 16)
    assert net.gone == []
    net.greeted_by(2, b"b" * 16)
    assert net.gone == [(2, b"a" * 16)]


def test_refused_connection_reports_the_peer_unreachable() -> None:
    net = Net()
    net.links.link_closed(TO_2, refused=True, now_ms=0)
    net.links.link_closed(PROBE_4, refused=True, now_ms=0)
    assert net.gone == [(2, None), (4, None)]


def hello_of(node_id: int, cluster_id: str = "c") -> memoryview:
    return memoryview(encode_control(Hello(cluster_id=cluster_id, node_id=NodeId(node_id), incarnation_id=b"x" * 16))[4:])


def test_identified_contact_gets_its_own_link() -> None:
    net = Net(voters=(), contacts=[("127.0.0.1", 9005)])
    net.start()
    assert net.dialed() == [CONTACT]
    net.links.link_opened(CONTACT, 0)
    assert net.links.link_frame(CONTACT, hello_of(5)) is None
    assert CloseLink(CONTACT) in net.effects
    assert [(effect.link_id, effect.port) for effect in net.effects if isinstance(effect, OpenLink)] == [(LinkId("control/5"), 9005)]
    assert net.learned == [5]


def test_frames_from_a_contact_after_its_hello_are_ignored() -> None:
    net = Net(voters=(), contacts=[("127.0.0.1", 9005)])
    net.start()
    net.links.link_opened(CONTACT, 0)
    net.links.link_frame(CONTACT, hello_of(5))
    assert net.links.link_frame(CONTACT, hello_of(5)) is None
    assert net.learned == [5]


def test_unreachable_contact_is_redialed() -> None:
    net = Net(voters=(), contacts=[("127.0.0.1", 9005)])
    net.start()
    net.dialed()
    net.links.link_closed(CONTACT, refused=True, now_ms=1_000)
    net.links.tick(1_000 + REDIAL_BACKOFF_MS)
    assert net.dialed() == [CONTACT]
    assert net.gone == []


def test_own_address_is_dropped_from_the_contacts() -> None:
    net = Net(voters=(), contacts=[("127.0.0.1", 9001)])
    net.start()
    net.links.link_opened(CONTACT, 0)
    net.links.link_frame(CONTACT, hello_of(1))
    assert (net.learned, net.links.next_deadline_ms() > 1_000_000) == ([], True)


def test_added_voter_is_dialed_and_removed_voter_is_not_redialed() -> None:
    net = Net()
    net.start()
    net.dialed()
    net.links.voters_changed({NodeId(1): ("127.0.0.1", 9001), NodeId(3): ("127.0.0.1", 9003), NodeId(4): ("127.0.0.1", 9004)})
    assert net.dialed() == [LinkId("control/4")]
    net.links.link_opened(TO_2, 0)
    net.links.link_closed(TO_2, refused=False, now_ms=10_000)
    net.links.tick(20_000)
    assert LinkId("control/2") not in net.dialed()
    assert not net.links.dials(NodeId(2))
    assert net.links.dials(NodeId(4))


def test_re_added_voter_is_dialed_if_its_link_has_closed() -> None:
    net = Net()
    net.start()
    net.dialed()
    everybody = {NodeId(n): ("127.0.0.1", 9000 + n) for n in (1, 2, 3)}
    net.links.link_opened(TO_2, 0)
    net.links.voters_changed({node_id: address for node_id, address in everybody.items() if node_id != 2})
    net.links.voters_changed(everybody)
    assert net.dialed() == []
    net.links.voters_changed({node_id: address for node_id, address in everybody.items() if node_id != 2})
    net.links.link_closed(TO_2, refused=False, now_ms=1_000)
    net.links.voters_changed(everybody)
    assert net.dialed() == [TO_2]
    net.links.voters_changed(everybody)
    assert net.dialed() == []


def test_voter_is_dialed_at_its_new_address() -> None:
    net = Net()
    net.start()
    net.dialed()
    net.links.voters_changed({NodeId(n): ("127.0.0.1", 9100 + n if n == 2 else 9000 + n) for n in (1, 2, 3)})
    assert [effect for effect in net.effects if isinstance(effect, CloseLink)] == [CloseLink(TO_2)]
    assert net.dialed() == [TO_2]


def test_contacts_are_not_dialed_while_a_leader_is_known() -> None:
    net = Net(voters=(), contacts=[("127.0.0.1", 9005)])
    net.start(voters=(2,))
    assert net.dialed() == [TO_2]
    net.links.leader_changed(NodeId(2), 1_100)
    net.links.tick(1_000 + CONTACT_DELAY_MS)
    assert net.dialed() == []


def test_contacts_are_dialed_after_a_period_without_a_leader() -> None:
    net = Net(voters=(), contacts=[("127.0.0.1", 9005)])
    net.start(voters=(2,))
    net.dialed()
    assert net.links.next_deadline_ms() == 1_000 + CONTACT_DELAY_MS
    net.links.tick(1_000 + CONTACT_DELAY_MS)
    assert net.dialed() == [CONTACT]


def test_node_with_two_connections_is_reached_on_the_remaining_one() -> None:
    """The peer knows this node both as a contact and as a voter. When its newer connection closes, it keeps using the older one."""
    net = Net()
    first, second = net.greeted_by(4, b"4" * 16), net.greeted_by(4, b"4" * 16)
    second.closed = True
    assert net.links.connection_closed(second) is None
    first.out.clear()
    assert net.links.send(NodeId(4), Hello(cluster_id="c", node_id=NodeId(1), incarnation_id=b"1" * 16))
    assert len(first.out) == 1
    first.closed = True
    assert net.links.connection_closed(first) == 4


def test_connection_of_a_previous_incarnation_is_not_used() -> None:
    net = Net()
    net.greeted_by(4, b"4" * 16)
    later = net.greeted_by(4, b"5" * 16)
    later.closed = True
    assert net.links.connection_closed(later) == 4
