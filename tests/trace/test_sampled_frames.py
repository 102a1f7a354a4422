"""Checks that a frame of a real cluster's trace shows messages and logs of the same moment, although nodes report logs at intervals."""

from __future__ import annotations

import pytest

from raftkafka.trace.page import viewer_file
from tests.trace.viewer_scripts import evaluated

pytestmark = [pytest.mark.slow, pytest.mark.node]

FRAMES = """
showTrace(given.trace);
return given.times.map((at) => {
  const scene = sceneAt("t-0", at);
  const arrows = trafficAt(scene, given.trace.kinds).map(({ label }) => label.detail);
  return [...clientsAt("t-0", at).map(({ lines }) => lines[0][0]), ...arrows].join(" ").match(/\\d+/g)?.map(Number) ?? [];
});
"""
KINDS = ["produce", "consume", "fetch"]
RESPONSE = 1


def state(at: int, end: int, high_watermark: int) -> list[object]:
    return [at, "leader", 0, 0, end, high_watermark, [1, 2], [], [[0, 0]], {}]


def offsets_in_frames(kind: str, receiver: int, text: str, states: list[list[object]], times: list[int]) -> list[list[int]]:
    """Returns the offsets that each frame names, for a trace in which the leader sends one response at the time 150."""
    trace = {
        "begin_us": 0,
        "end_us": 1_000,
        "nodes": 2,
        "lanes": ["n1", "n2", "app"],
        "kinds": KINDS,
        "texts": ["Name", f"t-0 {text}"],
        "messages": [[150, 150, 0, receiver, KINDS.index(kind), RESPONSE, 0, 1]],
        "replicas": [{"subject": "t-0", "who": "n1", "states": states}],
        "machines": {"n1": [[0, "up"]], "n2": [[0, "up"]]},
        "events": [],
        "faults": [],
    }
    scripts = "\n".join(map(viewer_file, ("facts.js", "scene.js", "records.js", "traffic.js", "clients.js")))
    frames: list[list[int]] = evaluated(scripts + FRAMES, {"trace": trace, "times": times})
    return frames


@pytest.mark.parametrize(
    ("kind", "receiver", "text", "before"),
    [
        ("produce", 2, "at 7", state(100, 7, 7)),
        ("produce", 2, "at 7", state(100, 8, 7)),
        ("consume", 2, "7..7 of epoch 0 hw 8", state(100, 7, 7)),
        ("fetch", 1, "7..7 of epoch 0 hw 7", state(100, 7, 7)),
    ],
)
def test_message_appears_with_the_report_that_has_its_records(kind: str, receiver: int, text: str, before: list[object]) -> None:
    early, late = offsets_in_frames(kind, receiver, text, [before, state(200, 8, 8)], [160, 200])
    assert early == []
    assert 7 in late


def test_message_about_records_that_were_already_reported_appears_at_once() -> None:
    assert offsets_in_frames("produce", 2, "at 7", [state(100, 8, 8)], [160]) == [[7, 7]]


def test_real_loss_is_not_hidden() -> None:
    assert offsets_in_frames("produce", 2, "at 7", [state(100, 7, 7), state(200, 5, 5)], [200]) == [[7, 7]]
