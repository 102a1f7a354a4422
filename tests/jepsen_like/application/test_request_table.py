"""The table of errors covers every API that a service can send."""

from __future__ import annotations

from jepsen_like.application.faults.hits import may_still_come
from jepsen_like.application.faults.request_table import api_of
from raftkafka.broker.handlers import SUPPORTED_APIS
from raftkafka.protocol.api_keys import ApiKey
from tests.jepsen_like.application.test_rules import round_of, service

SERVED_LOCALLY = """
api_versions metadata sasl_handshake sasl_authenticate describe_acls describe_configs describe_client_quotas describe_cluster
describe_user_scram_credentials describe_topic_partitions list_config_resources describe_log_dirs alter_replica_log_dirs
"""
SENT_BY_BROKERS = "share_group_state"


def test_every_request_to_a_leader_a_coordinator_or_the_controller_has_errors() -> None:
    without_errors = {name for api_key, name in SUPPORTED_APIS.items() if not api_of(api_key).errors}
    assert without_errors == {*SERVED_LOCALLY.split(), SENT_BY_BROKERS}


def test_forwarded_request_only_times_out_before_or_after_its_effect() -> None:
    cases = {cell.case for cell in round_of().cells() if cell.row == "CreateTopics"}
    assert cases == {"slow", "lost", "REQUEST_TIMED_OUT", "REQUEST_TIMED_OUT-after-effect"}


def test_trial_waits_for_the_next_purge_of_kafka_streams() -> None:
    assert may_still_come(service().seen, ApiKey.DELETE_RECORDS, disturbed_s=0, now_s=35)
