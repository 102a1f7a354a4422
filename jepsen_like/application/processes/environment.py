"""The environment variables of a run's commands, and the values of the placeholders.

The run's own variables are written with the same placeholders as those of `--env`, which override them.

Sources: "Externalized Configuration" and "Common Application Properties" of Spring Boot; the Kafka binders of Spring Cloud Stream; the
Kafka guides of Quarkus; Micronaut Kafka.
"""

from __future__ import annotations

import shlex
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path

import attrs

from jepsen_like.application.processes.directories import Directories
from jepsen_like.application.processes.free_ports import FreePorts
from jepsen_like.application.processes.placeholders import Placeholder, expand
from raftkafka.cluster.options.racks import rack_in_turn

BOOTSTRAP_VARIABLE = "KAFKA_BOOTSTRAP_SERVERS"
"""Quarkus and Micronaut read this as `kafka.bootstrap.servers`. It also keeps Quarkus Dev Services from starting a broker."""

_FOR_ALL_COMMANDS = {
    BOOTSTRAP_VARIABLE: "{bootstrap}",
    "SPRING_KAFKA_BOOTSTRAP_SERVERS": "{bootstrap}",
    # If an application's own file has one of the following properties, that takes precedence over the general one above.
    "SPRING_KAFKA_CONSUMER_BOOTSTRAP_SERVERS": "{bootstrap}",
    "SPRING_KAFKA_PRODUCER_BOOTSTRAP_SERVERS": "{bootstrap}",
    "SPRING_KAFKA_STREAMS_BOOTSTRAP_SERVERS": "{bootstrap}",
    "SPRING_CLOUD_STREAM_KAFKA_BINDER_BROKERS": "{bootstrap}",
    "SPRING_CLOUD_STREAM_KAFKA_STREAMS_BINDER_BROKERS": "{bootstrap}",
    "QUARKUS_KAFKA_STREAMS_BOOTSTRAP_SERVERS": "{bootstrap}",
    "MP_MESSAGING_CONNECTOR_SMALLRYE_KAFKA_BOOTSTRAP_SERVERS": "{bootstrap}",
    "RAFTKAFKA_PORT": "{port}",
    "RAFTKAFKA_DIR": "{dir}",
    "RAFTKAFKA_SCRATCH": "{scratch}",
}
_FOR_AN_INSTANCE = {"RAFTKAFKA_INSTANCE": "{instance}"}
_FOR_ONE_OF_SEVERAL_INSTANCES = {
    "SERVER_PORT": "{port}",
    "QUARKUS_HTTP_PORT": "{port}",
    "MICRONAUT_SERVER_PORT": "{port}",
    "SPRING_KAFKA_STREAMS_STATE_DIR": "{dir}",
}
"""Without `--jobs`, a single instance keeps the port that it is configured with, because the user's other commands may rely on it."""


@attrs.frozen(kw_only=True)
class Role:
    """What a command's environment depends on. A command that is no instance gets the port and the directory of instance 1."""

    bootstrap: str
    instance: int = 1
    is_instance: bool = False


class Environment:
    """Holds the ports and directories of a run until `close`. `user_variables` are those of `--env`."""

    def __init__(
        self, user_variables: Mapping[str, str], *, instance_count: int, racks: Sequence[str], scratch: Path, job_number: int | None
    ) -> None:
        self._racks = racks
        self._job_number = job_number
        self._user_variables = user_variables
        self._instance_numbers = range(1, instance_count + 1)
        self._directories = Directories(scratch, instance_count)
        self._ports = FreePorts()

    def variables(self, role: Role) -> dict[str, str]:
        """Returns the variables that a command gets besides those of the run's own process."""
        templates = dict(_FOR_ALL_COMMANDS)
        templates["RAFTKAFKA_PORTS"] = " ".join(str(self._port_of(number)) for number in self._instance_numbers)
        templates["RAFTKAFKA_JOB"] = str(self._job_number or 1)
        if role.is_instance:
            templates |= _FOR_AN_INSTANCE
            templates["RAFTKAFKA_RACK"] = rack_in_turn(self._racks, role.instance)
        if role.is_instance and (len(self._instance_numbers) > 1 or self._job_number is not None):
            templates |= _FOR_ONE_OF_SEVERAL_INSTANCES
        templates |= self._user_variables
        expanded = {name: self.expand(template, role) for name, template in templates.items()}
        return {"RAFTKAFKA_PYTHON": sys.executable} | expanded

    def expand(self, text: str, role: Role) -> str:
        """Replaces the placeholders in a text."""
        return expand(text, lambda placeholder: self._value_of(placeholder, role), has_job=self._job_number is not None)

    def expand_in_command(self, text: str, role: Role) -> str:
        """Replaces the placeholders in a shell command. A value stays one word even if it has spaces."""
        return expand(text, lambda placeholder: shlex.quote(self._value_of(placeholder, role)), has_job=self._job_number is not None)

    def close(self) -> None:
        self._ports.close()

    def _value_of(self, placeholder: Placeholder, role: Role) -> str:
        match placeholder.name:
            case "bootstrap":
                return role.bootstrap
            case "broker":
                return role.bootstrap.split(",")[0]
            case "instance":
                return str(role.instance)
            case "job":
                return str(self._job_number)
            case "port":
                return str(self._port_of(role.instance, placeholder.label))
            case "shared_port":
                return str(self._ports.port_for(("shared", placeholder.label)))
            case "dir":
                return str(self._directories.of_instance[role.instance])
            case "scratch":
                return str(self._directories.shared)
        raise AssertionError(f"{placeholder} has no value")

    def _port_of(self, instance: int, label: str = "") -> int:
        return self._ports.port_for((instance, label))
