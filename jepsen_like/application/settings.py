"""What the user has asked for: the application, its input and output, and what may go wrong without failing the run."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from pathlib import Path

import attrs

from jepsen_like.application.inputs.settings import Input
from jepsen_like.application.outputs.settings import Outputs
from jepsen_like.application.processes.container import engine_named_by
from jepsen_like.application.processes.control import Controls
from jepsen_like.application.selection import Allowance, Selection
from jepsen_like.application.thresholds import START_TIMEOUT_S
from raftkafka.faults.parser import ZONES


@attrs.frozen(kw_only=True)
class Application:
    """The options that only this kind of run has. Without `has_own_faults`, the run uses the faults of `faults.default_faults`."""

    command: str
    directory: Path | None = None
    """The working directory of all commands. By default, it is the current one."""
    variables: Mapping[str, str] = attrs.field(factory=dict)
    """The environment variables of all commands, whose values may have placeholders."""
    controls: Controls = attrs.field(factory=Controls)
    setup: str | None = None
    teardown: str | None = None
    verify: str | None = None
    verifies_while_running: bool = False
    fails_on_warnings: bool = False
    allowed: Sequence[Allowance] = ()
    selection: Selection = attrs.field(factory=Selection)
    has_own_faults: bool = False
    has_time_limit: bool = False
    """Whether the user has given `--time`. Otherwise the default faults take as long as they need."""
    instances: int = 1
    may_crash: bool = False
    """Whether the default faults kill, restart and pause the instances."""
    may_lose_data: bool = False
    """Whether the default faults include an unclean election."""
    racks: Sequence[str] = ZONES
    """The racks that the nodes get in turn. Each instance is told one of them."""
    topics: Sequence[str] = ()
    """The topics to create, apart from the input and the output."""
    input: Input | None = None
    outputs: Outputs | None = None
    start_timeout_s: float = START_TIMEOUT_S
    outage_s: float | None = None
    """The length of the longest outage. By default, it depends on the seed."""
    catch_up_s: float | None = None
    """The longest wait after the last fault. By default, it follows from the measurements and from the application's progress."""
    fails_fast: bool = False
    shrinks: bool = False
    knows_its_error: bool = False
    """Whether this run only repeats an error for which another one has waited. Without `catch_up_s`, it waits briefly for late output."""
    command_without_faults: str = ""
    """The command line of this run without its choice of faults, to which a report adds a short plan."""
    plan_settings: Sequence[str] = ()
    """The lines of the user's plan that configure the cluster, which a short plan must keep."""
    advertised_host: str | None = None
    first_port: int | None = None

    @property
    def container_engine(self) -> str | None:
        """The engine of `--container`, or else the one that the command calls. None if nothing points to a container."""
        if self.controls.container is not None:
            return self.controls.engine
        return engine_named_by(self.command)

    def allows(self, finding_name: str) -> bool:
        """Whether the user has allowed findings of this name for the whole application."""
        return Allowance(finding_name) in self.allowed
