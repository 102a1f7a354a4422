"""The commands that docs/get-started/installation.md gives for several hosts."""

from __future__ import annotations

import os
import sys
from pathlib import Path

import pytest

from tests.installation.network import Client, Network
from tests.installation.sources import ROOT

pytestmark = [pytest.mark.slow, pytest.mark.cluster, pytest.mark.long]


def test_a_cluster_on_three_hosts_keeps_working_while_the_leader_is_disconnected(network: Network) -> None:
    section = (ROOT / "docs" / "get-started" / "installation.md").read_text().partition("## On several hosts")[2]
    script = section.partition("```sh\n")[2].partition("```")[0]
    path = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
    for node_id in (1, 2, 3):
        network.add_host(f"host{node_id}", f"10.0.0.{node_id}")
        variables = {"NODE_ID": str(node_id), "CLUSTER_ID": "c2V2ZXJhbC1ob3N0cy1pZA", "PATH": path}
        network.start(f"host{node_id}", ["sh", "-ec", script], variables)
    client = Client(network, "10.0.0.1:9092,10.0.0.2:9092,10.0.0.3:9092")
    client.create_topic()
    client.produce("before")

    leader = client.wait_for_isr({1, 2, 3})
    others = {1, 2, 3} - {leader}
    network.set_connected(f"host{leader}", connected=False)
    client.bootstrap = ",".join(f"10.0.0.{node_id}:9092" for node_id in others)
    client.wait_for_isr(others)
    client.produce("during")

    network.set_connected(f"host{leader}", connected=True)
    client.wait_for_isr({1, 2, 3})
    assert client.consume(2) == ["before", "during"]
