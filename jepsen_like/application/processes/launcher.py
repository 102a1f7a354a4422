"""Starts every command of a run, with its environment, its working directory and its log."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Mapping
from pathlib import Path

from jepsen_like.application.processes.command import Command
from jepsen_like.application.processes.container import Container
from jepsen_like.application.processes.control import Control, ControlCommands
from jepsen_like.application.processes.environment import Environment, Role
from jepsen_like.application.processes.setup_keeper import SetupKeeper
from jepsen_like.application.settings import Application
from jepsen_like.application.thresholds import CONTROL_TIMEOUT_S, SETUP_TIMEOUT_S

_CONTROL_LOG = "control.log"


class Launcher:
    """Call `tear_down` when the run ends.

    `own_bootstrap` is the address for the run's own clients, and `bootstrap` has the address for each instance. `scratch` is the run's
    temporary directory, in which the launcher creates the commands' directories. `watch` gets each process group that must not outlive
    the run.
    """

    def __init__(
        self,
        application: Application,
        *,
        own_bootstrap: str,
        bootstrap: Mapping[int, str],
        scratch: Path,
        logs: Path,
        watch: Callable[[int], None],
    ) -> None:
        self._application = application
        self._own_role = Role(bootstrap=own_bootstrap)
        self._bootstrap = bootstrap
        self._scratch = scratch
        self._logs = logs
        self._watch = watch
        self._environment = Environment(
            application.variables,
            instance_count=application.instances,
            racks=application.racks,
            scratch=scratch,
            job_number=application.selection.job_number,
        )
        self._keeper: SetupKeeper | None = None
        self._is_torn_down = False
        self._is_users_container: dict[Container, bool] = {}

    def start(
        self,
        text: str,
        *,
        log_name: str,
        stdin: int | None = None,
        stdout: Path | int | None = None,
        as_application: bool = False,
        variables: Mapping[str, str] = {},
    ) -> Command:
        """Starts a command that is no instance. The brokers record its clients as those of instance 1 if it runs `as_application`."""
        role = Role(bootstrap=self._bootstrap[1]) if as_application else self._own_role
        return Command(
            text,
            variables={**self._environment.variables(role), **variables},
            log=self._logs / log_name,
            stdin=stdin,
            stdout=stdout,
            directory=self._application.directory,
            watch=self._watch,
        )

    def control(self, instance: int) -> Control:
        """Starts an instance."""
        role = Role(bootstrap=self._bootstrap[instance], instance=instance, is_instance=True)

        def expand(text: str | None) -> str | None:
            return None if text is None else self._environment.expand_in_command(text, role)

        def start_control_command(text: str, *, guard_stdin: int | None = None) -> Command:
            return self._start_for(role, text, _CONTROL_LOG, guard_stdin=guard_stdin)

        own = self._application.controls.commands
        commands = ControlCommands(kill=expand(own.kill), stop=expand(own.stop), pause=expand(own.pause), resume=expand(own.resume))
        run_command = self._application.command
        # With signals, the command keeps its braces, because it may be a program's text, such as print(f"{port}").
        if not self._application.controls.are_signals:
            run_command = self._environment.expand_in_command(run_command, role)
        remove = None
        if (container := self._container_of(role)) is not None:
            commands = container.commands(commands)
            run_command = container.attached(run_command)
            remove = self._remove_command(container, role)
        command = self._start_for(role, run_command, self.log_name(role.instance))
        return Control(command, commands, instance=role.instance, start=start_control_command, remove=remove)

    def set_up(self) -> str | None:
        """Runs `--setup`, if there is one. Returns None, or says how it failed. What it leaves running stays until `tear_down`."""
        if self._application.setup is None:
            return None
        self._keeper = SetupKeeper(
            self._application.setup,
            variables=self._environment.variables(self._own_role),
            log=self._logs / "setup.log",
            directory=self._application.directory,
            scratch=self._scratch,
        )
        return self._keeper.wait_for_command(SETUP_TIMEOUT_S)

    def tear_down(self) -> str | None:
        """Runs `--teardown`, and then stops what `--setup` has left running.

        Returns None, or says how the command failed. A second call does nothing.
        """
        if self._is_torn_down:
            return None
        self._is_torn_down = True
        with contextlib.ExitStack() as afterwards:
            afterwards.callback(self._environment.close)
            if self._keeper is not None:
                afterwards.callback(self._keeper.close)
            if self._application.teardown is None:
                return None
            return self.start(self._application.teardown, log_name="teardown.log").complete(SETUP_TIMEOUT_S)

    def log_name(self, instance: int) -> str:
        """Returns the name of the file that has an instance's output."""
        return "application.log" if instance == 1 else f"application-{instance}.log"

    def _container_of(self, role: Role) -> Container | None:
        controls = self._application.controls
        if controls.container is None:
            return None
        return Container(name=self._environment.expand(controls.container, role), engine=controls.engine)

    def _remove_command(self, container: Container, role: Role) -> str | None:
        """Returns the command that removes a container. One that existed before its instance first started is never removed."""
        if container not in self._is_users_container:
            probe = self._start_for(role, container.exists_command(), _CONTROL_LOG)
            probe.complete(CONTROL_TIMEOUT_S)
            is_missing = probe.exit_code is not None and probe.exit_code > 0
            self._is_users_container[container] = not is_missing
        return None if self._is_users_container[container] else container.remove_command()

    def _start_for(self, role: Role, text: str, log_name: str, *, guard_stdin: int | None = None) -> Command:
        """Starts a command with the environment of an instance. A guard is not watched, because it must outlive a run that is killed."""
        variables = self._environment.variables(role)
        if (container := self._container_of(role)) is not None:
            variables["RAFTKAFKA_CONTAINER"] = container.name
        return Command(
            text,
            variables=variables,
            log=self._logs / log_name,
            stdin=guard_stdin,
            directory=self._application.directory,
            watch=self._watch if guard_stdin is None else lambda pid: None,
        )
