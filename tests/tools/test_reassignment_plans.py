"""Tests the parts of kafka-reassign-partitions that need no cluster: JSON plans, throttled moves, and log directory moves."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from raftkafka.base.ids import TopicPartition
from raftkafka.tools.command_line.input_files import read_input_file
from raftkafka.tools.delete_records import parse_offsets
from raftkafka.tools.errors import ToolError
from raftkafka.tools.leader_election import read_partitions
from raftkafka.tools.reassign_partitions.cluster_state import Reassignment, ReplicaLogDirs
from raftkafka.tools.reassign_partitions.directory_moves import DirectoryMove
from raftkafka.tools.reassign_partitions.plan_json import Replica, check_executable, parse_brokers, parse_plan, parse_topics, plan_as_json
from raftkafka.tools.reassign_partitions.throttles import Move, proposed_moves

FIRST, SECOND = TopicPartition("foo", 0), TopicPartition("foo", 1)


def plan_of(*partitions: dict[str, object], **fields: object) -> str:
    return json.dumps({"partitions": list(partitions), **fields})


def test_a_plan_is_read_back_from_its_json() -> None:
    """The expected JSON comes from a transcript of Apache Kafka's tool."""
    text = plan_as_json({SECOND: (2, 3), FIRST: (1, 2)}, {Replica(2, "foo", 0): "/data"})
    assert text == (
        '{"version":1,"partitions":[{"topic":"foo","partition":0,"replicas":[1,2],"log_dirs":["any","/data"]},'
        '{"topic":"foo","partition":1,"replicas":[2,3],"log_dirs":["any","any"]}]}'
    )
    plan = parse_plan(text)
    assert check_executable(plan) == {FIRST: (1, 2), SECOND: (2, 3)}
    assert plan.log_dirs == {Replica(2, "foo", 0): "/data"}


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        (plan_of(), "Partition reassignment list cannot be empty"),
        (plan_of({"topic": "foo", "partition": 0, "replicas": []}), "Partition replica list cannot be empty"),
        (
            plan_of({"topic": "foo", "partition": 0, "replicas": [1, 2, 1]}),
            "Partition replica lists may not contain duplicate entries: foo-0 contains multiple entries for 1",
        ),
        (
            plan_of({"topic": "foo", "partition": 0, "replicas": [1]}, {"topic": "foo", "partition": 0, "replicas": [2]}),
            "Partition reassignment contains duplicate topic partitions: foo-0",
        ),
        (
            plan_of({"topic": "foo", "partition": 0, "replicas": [1], "log_dirs": ["a", "b"]}),
            "Size of replicas list [1] is different from size of log dirs list [a, b] for partition foo-0",
        ),
        (plan_of(version=3), "Not supported version field value 3"),
        (plan_of({"topic": "foo"}), "No such field exists: `partition`"),
        (plan_of({"topic": "foo", "partition": "x"}), 'Expected `Integer` value, received "x"'),
        (plan_of({"topic": "foo", "partition": True}), "Expected `Integer` value, received true"),
        ("[]", "Expected JSON object, received []"),
        ('{"partitions": 1}', "`partitions` is not a list of objects"),
    ],
)
def test_invalid_plan_is_rejected(text: str, reason: str) -> None:
    with pytest.raises(ToolError) as rejected:
        check_executable(parse_plan(text))
    assert str(rejected.value) == reason


def test_duplicate_or_invalid_topics_and_brokers_are_rejected() -> None:
    assert parse_topics('{"topics": [{"topic": "foo"}, {"topic": "bar"}]}') == ["foo", "bar"]
    assert parse_brokers("3,1") == [3, 1]
    for rejected in (
        lambda: parse_topics('{"topics": [{"topic": "foo"}, {"topic": "foo"}]}'),
        lambda: parse_topics("garbage"),
        lambda: parse_brokers("1,1"),
        lambda: parse_brokers("x"),
    ):
        with pytest.raises(ToolError):
            rejected()


def test_file_errors_add_the_cause_on_a_second_line(tmp_path: Path) -> None:
    path = tmp_path / "plan.json"
    read = (
        lambda: parse_topics(read_input_file(str(path))),
        lambda: parse_offsets(read_input_file(str(path))),
        lambda: read_partitions(str(path)),
    )
    path.write_text('{"partitions": [],}')
    for each in read:
        with pytest.raises(ToolError, match=r"\n.*: line 1 column 1[89] "):
            each()
    path.write_bytes('{"partitions": [],\n"größe": 1}'.encode("latin-1"))
    for each in read:
        with pytest.raises(ToolError, match=rf"Unable to read file {path}\nline 2 is not text in UTF-8"):
            each()


def test_moves_go_from_current_replicas_to_new_replicas() -> None:
    """A reassignment in progress keeps its original sources, even when its target changes."""
    moving = {
        SECOND: Reassignment(replicas=(2, 1, 3), adding=(2,), removing=(3,)),
        TopicPartition("bar", 0): Reassignment(replicas=(1, 2), adding=(2,), removing=()),
    }
    moves = proposed_moves(moving, {FIRST: (2, 3), SECOND: (3, 4)}, {FIRST: (1, 2), SECOND: (2, 1, 3)})
    assert moves[FIRST] == Move(sources=(1, 2), destinations=(3,))
    assert moves[SECOND] == Move(sources=(1, 3), destinations=(4,))
    assert moves[TopicPartition("bar", 0)] == Move(sources=(1,), destinations=(2,))


@pytest.mark.parametrize(
    ("place", "is_done", "sentence"),
    [
        (ReplicaLogDirs(current="/a"), True, "Reassignment of replica foo-0-1 completed successfully."),
        (ReplicaLogDirs(current="/b"), True, "Partition foo-0 on broker 1 is not being moved from log dir /b to /a."),
        (ReplicaLogDirs(current="/b", future="/a"), False, "Reassignment of replica foo-0-1 is still in progress."),
        (ReplicaLogDirs(current="/b", future="/c"), False, "Partition foo-0 on broker 1 is being moved to log dir /c instead of /a."),
        (
            ReplicaLogDirs(),
            False,
            "Partition foo-0 is not found in any live log dir on broker 1. There is likely an offline log directory on the broker.",
        ),
    ],
)
def test_log_directory_move_status(place: ReplicaLogDirs, is_done: bool, sentence: str) -> None:
    move = DirectoryMove(replica=Replica(1, "foo", 0), target="/a", place=place)
    assert (move.is_done, move.describe()) == (is_done, sentence)


@pytest.mark.slow
def test_large_plan_is_checked_in_linear_time() -> None:
    """A quadratic duplicate check would take minutes here."""
    plan = parse_plan(plan_of(*({"topic": "foo", "partition": number, "replicas": [1]} for number in range(50_000))))
    assert len(check_executable(plan)) == 50_000


def test_deeply_nested_plan_gives_a_short_error() -> None:
    with pytest.raises(ToolError, match="The reassignment is not valid JSON: it is nested too deeply"):
        parse_plan("[" * 100_000)
