"""The search shrinks every limit and interval of the broker, or this file says why it does not."""

from __future__ import annotations

import re
from pathlib import Path

import attrs
import pytest

from raftkafka.broker import components
from raftkafka.cli.simulator.arguments import run_input
from raftkafka.config.broker import BrokerSettings
from raftkafka.config.definition import INT, LONG, declared_in
from raftkafka.config.group import GroupConfig
from raftkafka.config.topic import LogConfig
from raftkafka.raft.config import RaftConfig
from raftkafka.simulation.limits import DEPENDENT_LIMITS, SMALL_LIMITS, broker_modules, modules_with, shrunk_limits
from raftkafka.simulation.profiles import SEARCH, load_profile
from raftkafka.simulation.search.ingredients import INGREDIENTS
from raftkafka.simulation.settings_paths import UnknownSetting, with_settings
from raftkafka.simulation.workload.admin import config_admin
from raftkafka.storage import producers
from raftkafka.transaction import transitions, values

pytestmark = pytest.mark.slow

REACHED_MS = 5_000
"""A run is long enough for a duration up to this."""
NOT_A_LIMIT = re.compile(r"VERSION|(^|_)US(_|$)|_(KEY|TYPE|KIND|FLAG|MASK|WORD|BITS|OPERATIONS|PER_SECOND)$")
"""Matches the numbers of formats and protocols, and the estimates of CPU time."""

EXCUSED_CONSTANTS = {
    "is a part of a format or a protocol": """
        _BRANCHES _HALF _MAGIC_POSITION _POSITION_DIGITS _SAFE_DOWNGRADE _SALT_BYTES _UNSAFE_DOWNGRADE _WORDS_PER_ROW CONTROLLER_ENDPOINTS
        CORRELATION_ID_BYTES CRC_START FIRST_WITH_OFFSET_NOT_AVAILABLE FORMAT HEAD_BYTES HEADER_SIZE KEPT_BATCHES LENGTH_OVERHEAD
        LZ4_BLOCK_BYTES LZ4_MIN_HIGH_COMPRESSION_LEVEL LZ4_UNCOMPRESSED MAGIC MAX_LENGTH_BYTES MAX_RELATIVE_OFFSET MAX_SEQUENCE
        MAX_SESSION_ID MAX_TIME_BYTES MICROSECONDS_PER_PERCENT MIN_RECORD_BYTES NS_PER_MS OFFSET_ENTRY_BYTES SPECIFIED XERIAL_BLOCK_BYTES
        _BYTES_BEFORE_MAGIC _SHARED_OFFSET_BYTES MAX_EMPTY_BATCH_OFFSETS UNKNOWN_OFFSET HOLES_ARE_SERVED AWAITS_CONSENT CHECKSUM_START
        IS_BEING_EXAMINED
        CHECKSUM_END
    """,
    "means that there is no limit": """
        _HIGHEST_INT HUGE LONG_MAX MAX_SAFE_TIMESTAMP NEVER_MS NEVER_REQUESTED NO_LIMIT NO_RATE UNKNOWN_HIGH_WATERMARK UNLIMITED
        UNLIMITED_BYTES
    """,
    "rejects input, so a small value would reject the simulated clients": """
        _MAX_HOST_LENGTH DEFAULT_LIMIT_BYTES INFLATED_TO_MESSAGE LIMIT_BYTES LIMIT_RECORDS MAX_BYTES MAX_CHANGE_BYTES MAX_CLIENT_ID_LENGTH
        MAX_DEPTH MAX_FETCH_BYTES MAX_FILE_BYTES MAX_HELD_BYTES MAX_ITERATIONS MAX_MEMBER_ID_LENGTH MAX_NAME_LENGTH
        MAX_PARTITIONS_PER_REQUEST MAX_PUSH_INTERVAL_MS MAX_REMOVED MAX_REQUEST_BYTES MAX_STRING_BYTES MAX_VALUE_BYTES MAX_WAITING
        MIN_INFLATED_BYTES MIN_ITERATIONS MIN_RECORDS
    """,
    "bounds the memory of a protection, which a small value would turn off": "MAX_ADDRESSES MAX_GAPS MAX_PROCESSES RECALLED_BYTES",
    "is a safety margin after a quorum has lost its metadata": "MAX_EPOCH_LAG SKIPPED_BLOCKS SKIPPED_EPOCHS",
    "affects only logs and metrics": """
        ALWAYS_LOGGED_COUNT KEPT_EVERY_MS LATE_AFTER_MS LINES_PER_CHUNK MAX_ERROR_CHARS MAX_LEADER_EVENTS MAX_LOGGED_REASONS
        MAX_NAMED_PARTITIONS MAX_RECENT MOVES_PER_FAILURE PARTITIONS_PER_CHUNK REGISTRATIONS_PER_CHUNK SPAN_MS
    """,
    "tunes an algorithm that runs at any scale": """
        _BLOCK ALWAYS_HOT_ROUNDS BATCH_COST_BYTES CALM_S CATCH_UP_FACTOR CHECKS_PER_TIMEOUT CORRECTION_ROUNDS HOLDS_PER_TIMEOUT HOT_ROUNDS
        LATE_SESSIONS MAX_ADVANCE_DIVISOR MAX_BACKOFF_DOUBLINGS MAX_BURST MAX_FAILED_ROUNDS MAX_RENEWALS MAX_ROUNDS MAX_SESSION_TIMEOUT_MS
        MAX_STRIDE MAX_WAIT_ROUNDS MIN_REPORTS MS_PER_MEMBER MS_PER_SLOT NEGLIGIBLE_FRACTION RECENT_S REMEMBERED_STALLS
        REPEAT_MOVE_COOLDOWNS REQUEST_COST_BYTES ROUNDS_PER_SESSION SLOTS_PER_BUCKET STEPS_PER_MINIMUM STUCK_ROUNDS SUSTAINED_S
        UNSAFE_LOAD_CHUNK_BYTES WINDOW_S KAFKA_SESSION_TIMEOUT_MS
    """,
    "shares its name with an unrelated constant": "COMMIT_TIMEOUT_MS MAX_PARTITIONS REQUEST_TIMEOUT_MS RETRY_MS TIMEOUT_MS",
    "concerns SASL, which the simulated clients do not use": "MAX_DEFERRAL_MS",
}
EXCUSED_CONFIGS = {
    "a component search shortens it; the cluster's checkers expect that nothing of this kind expires": """
        delete.retention.ms offsets.retention.minutes
    """,
    "rejects clients or input, so a small value would reject the simulated clients": """
        group.consumer.max.size group.max.session.timeout.ms group.max.size group.min.session.timeout.ms group.share.max.share.sessions
        group.share.max.size max.connection.creation.rate max.connections max.connections.per.ip message.timestamp.after.max.ms
        message.timestamp.before.max.ms offset.metadata.max.bytes sasl.server.max.receive.size socket.request.max.bytes
    """,
    "no producer expires in a cluster run, and the log search expires them sooner": "producer.id.expiration.check.interval.ms",
    "only the real server uses it": "connections.max.idle.ms socket.receive.buffer.bytes socket.send.buffer.bytes",
    "makes the process exit": "initial.broker.registration.timeout.ms log.dir.failure.timeout.ms",
    "concerns a request that no simulated client sends": "max.request.partition.size.limit",
    "segments roll by time instead, because this size cannot be below 1 MiB": """
        offsets.topic.segment.bytes share.coordinator.state.topic.segment.bytes transaction.state.log.segment.bytes
    """,
    "slows a replica move down, and changes nothing else": "leader.rebalance.replica.throttle.bytes.per.second",
}
SMALL_NUMBER = 100
"""A config whose default is at most this is not a limit of large clusters."""


def names_in(excuses: dict[str, str]) -> set[str]:
    return {name for names in excuses.values() for name in names.split()}


def test_every_constant_of_the_broker_is_shrunk_or_excused() -> None:
    """If this fails, add the constant to `SMALL_LIMITS`, or else to `EXCUSED_CONSTANTS`."""
    constants = {
        name
        for module in broker_modules()
        for name, value in vars(module).items()
        if type(value) is int and name.isupper() and value > (REACHED_MS if name.endswith("_MS") else 1) and not NOT_A_LIMIT.search(name)
    }
    assert constants - {*SMALL_LIMITS, *DEPENDENT_LIMITS} - names_in(EXCUSED_CONSTANTS) == set()


def test_every_small_limit_exists() -> None:
    assert [
        name for name in (*SMALL_LIMITS, *DEPENDENT_LIMITS) if not modules_with(name) and name not in attrs.fields_dict(RaftConfig)
    ] == []


def test_every_large_or_long_config_is_varied_or_excused() -> None:
    """If this fails, add the config to `SMALL_CONFIGS` or to a table of `config_admin`, or else to `EXCUSED_CONFIGS`."""
    varied = {path.removeprefix("properties.") for row in INGREDIENTS.values() for path in row.choices}
    varied |= {*load_profile(SEARCH).properties, *config_admin.TOPIC_CONFIGS, *config_admin.RETENTION_CONFIGS}
    varied |= {*config_admin.TABLE_CONFIGS, *config_admin.BROKER_CONFIGS}
    missing = {
        name
        for settings in (BrokerSettings, LogConfig, GroupConfig)
        for name, config in declared_in(settings).items()
        if config.type in (INT, LONG)
        and int(config.default or 0) > (REACHED_MS if name.endswith(".ms") else SMALL_NUMBER)
        and varied.isdisjoint((name, *config.inherits))
    }
    assert missing == names_in(EXCUSED_CONFIGS)


def test_limit_changes_in_every_module_that_has_it_and_is_restored() -> None:
    with shrunk_limits({"LAST_CLIENT_EPOCH": 3, "max_in_flight": 1, "REMOVED_SINCE": 5}):
        assert (values.LAST_CLIENT_EPOCH, vars(transitions)["LAST_CLIENT_EPOCH"], producers.MARKER_EPOCH) == (3, 3, 4)
        assert components.raft_config(BrokerSettings()).max_in_flight == 1
    assert (vars(transitions)["LAST_CLIENT_EPOCH"], producers.MARKER_EPOCH) == (32_766, 32_767)
    assert components.raft_config(BrokerSettings()).max_in_flight == 32


def test_plan_file_sets_a_limit(tmp_path: Path) -> None:
    (tmp_path / "small.plan").write_text("set limits.LOGS_PER_STEP 2\n")
    given = run_input(seed=1, profile_name=None, broken="", plan_file=str(tmp_path / "small.plan"))
    assert given.profile.limits == {"LOGS_PER_STEP": 2}


@pytest.mark.parametrize("value", [-1, 0.5, "few", True])
def test_limit_must_be_a_whole_number(value: int | float | str) -> None:
    with pytest.raises(UnknownSetting, match="whole number"):
        with_settings(load_profile(SEARCH), {"limits.LOGS_PER_STEP": value})
