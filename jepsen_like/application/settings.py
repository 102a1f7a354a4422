"""What the user has asked for: the application, its input and output, and what may go wrong without failing the run."""

from __future__ import annotations

import enum
from collections.abc import Mapping, Sequence
from pathlib import Path

import attrs

from jepsen_like.application.inputs.settings import Input
from jepsen_like.application.processes.control import Controls


class Guarantee(enum.Enum):
    """How often each input must be in the output."""

    AT_LEAST_ONCE = "at-least-once"
    AT_MOST_ONCE = "at-most-once"
    EXACTLY_ONCE = "exactly-once"

    def __str__(self) -> str:
        return self.value.replace("-", " ")


@attrs.frozen(kw_only=True)
class Output:
    """Where the application puts its results: in a topic, or in a place that a shell command prints."""

    topic: str | None = None
    command: str | None = None
    guarantee: Guarantee = Guarantee.AT_LEAST_ONCE
    is_ordered: bool = False


@attrs.frozen(kw_only=True)
class Application:
    """The options that only this kind of run has. Without `has_own_faults`, the run uses the faults of `running.plan`."""

    command: str
    directory: Path | None = None
    """The working directory of all commands. By default, it is the current one."""
    variables: Mapping[str, str] = attrs.field(factory=dict)
    """The environment variables of all commands, whose values may have placeholders."""
    controls: Controls = attrs.field(factory=Controls)
    setup: str | None = None
    teardown: str | None = None
    verify: str | None = None
    fails_on_warnings: bool = False
    allowed: Sequence[tuple[str, str | None]] = ()
    """The names of the findings that do not fail the run, each with a client id, or with None for all clients."""
    has_own_faults: bool = False
    instances: int = 1
    may_crash: bool = False
    """Whether the default faults kill, restart and pause the instances."""
    topics: Sequence[str] = ()
    """The topics to create, apart from the input and the output."""
    input: Input | None = None
    output: Output | None = None
    catch_up_s: float = 60.0
    advertised_host: str | None = None
    first_port: int | None = None
