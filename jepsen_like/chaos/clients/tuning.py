"""The timeouts of a run's librdkafka clients: short ones that follow injected faults quickly, or the client's own defaults."""

from __future__ import annotations

from collections.abc import Mapping

import attrs


@attrs.frozen(kw_only=True)
class Tuning:
    """librdkafka settings by kind of client, and the timeouts of blocking transactional calls."""

    common: Mapping[str, object]
    producer: Mapping[str, object] = attrs.field(factory=dict)
    consumer: Mapping[str, object] = attrs.field(factory=dict)
    classic_member: Mapping[str, object] = attrs.field(factory=dict)
    """Only for the classic group protocol. With the consumer protocol, the brokers set the session timeout."""
    transaction_timeout_s: int
    attempt_timeout_s: float
    """For one attempt to send offsets or to commit."""
    call_timeout_s: float
    """For initializing, flushing or ending a transaction, including retries."""

    def member(self, protocol: str) -> dict[str, object]:
        """Returns the settings of a group member that uses the `classic` or the `consumer` protocol."""
        return {**self.common, **self.consumer, "group.protocol": protocol, **(self.classic_member if protocol == "classic" else {})}


# An error that matters is also reported by the operation that it affects.
_QUIET: Mapping[str, object] = {"log_level": 0, "error_cb": lambda error: None}

SHORT_TIMEOUTS = Tuning(
    common={
        **_QUIET,
        "socket.timeout.ms": 1500,
        "reconnect.backoff.ms": 50,
        "reconnect.backoff.max.ms": 500,
        "topic.metadata.refresh.interval.ms": 1000,
    },
    producer={"linger.ms": 0, "request.timeout.ms": 1500, "retry.backoff.ms": 50},
    consumer={"fetch.wait.max.ms": 50, "fetch.error.backoff.ms": 50},
    classic_member={"session.timeout.ms": 6000},
    transaction_timeout_s=10,
    attempt_timeout_s=5.0,
    call_timeout_s=15.0,
)

DEFAULT_TIMEOUTS = Tuning(common=_QUIET, transaction_timeout_s=60, attempt_timeout_s=30.0, call_timeout_s=60.0)
"""What an application gets without tuning. On a busy machine, the short timeouts would expire without any fault."""
