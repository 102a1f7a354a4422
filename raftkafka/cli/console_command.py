"""`raftkafka console`: serves the web console of a cluster."""

from __future__ import annotations

import os
import socket
import sys
from typing import TYPE_CHECKING

import click

from raftkafka.cli.cluster_commands import name_option, reports_errors

if TYPE_CHECKING:
    from raftkafka.client.security import ClientSecurity

PASSWORD_VARIABLE = "RAFTKAFKA_CONSOLE_PASSWORD"
REGISTRY_VARIABLE = "RAFTKAFKA_SCHEMA_REGISTRY"
DESCRIPTOR_VARIABLE = "RAFTKAFKA_PROTOBUF_DESCRIPTOR"


@click.command("console")
@name_option
@click.option(
    "--bootstrap-server",
    "bootstrap",
    metavar="HOST:PORT,...",
    help="Connect to these brokers instead of the cluster of --name. Apache Kafka works too.",
)
@click.option("--command-config", metavar="FILE", help="A client properties file with the security configs, as for the Kafka tools.")
@click.option("--port", type=click.IntRange(1, 65_535), help="The port to listen on. Default: the first free port from 9080.")
@click.option(
    "--host",
    default="127.0.0.1",
    show_default=True,
    help="The address to listen on. Anyone who can reach it may be able to change the cluster.",
)
@click.option(
    "--allow-host", "allowed_hosts", multiple=True, metavar="NAME", help="An additional host name that browsers may use for the console."
)
@click.option("--read-only", is_flag=True, help="Disable all actions that change the cluster.")
@click.option(
    "--schema-registry",
    metavar="URL",
    envvar=REGISTRY_VARIABLE,
    help=f"Read and produce Avro, Protobuf and JSON Schema records through this schema registry. Default: ${REGISTRY_VARIABLE}.",
)
@click.option(
    "--protobuf-descriptor",
    "descriptor_paths",
    multiple=True,
    metavar="FILE",
    type=click.Path(),
    envvar=DESCRIPTOR_VARIABLE,
    help=f"Offer the message types of this file, from protoc --descriptor_set_out, as formats. Default: ${DESCRIPTOR_VARIABLE}.",
)
@click.option("--listen-fd", type=int, hidden=True, help="An inherited listening socket, which `make cluster` passes.")
@reports_errors
def console(
    name: str,
    bootstrap: str | None,
    command_config: str | None,
    port: int | None,
    host: str,
    allowed_hosts: tuple[str, ...],
    read_only: bool,
    schema_registry: str | None,
    descriptor_paths: tuple[str, ...],
    listen_fd: int | None,
) -> None:
    """Serve the web console of a running cluster.

    The console shows the activity and the contents of the cluster, and can inject faults.

    \b
    Examples:
      raftkafka console                                    the local cluster
      raftkafka console --bootstrap-server localhost:9092  any other cluster
    """
    from raftkafka.client.bootstrap import parse_bootstrap
    from raftkafka.cluster.folder.repair import current_layout
    from raftkafka.cluster.layout import ClusterError
    from raftkafka.cluster.process_control.console_process import PORTS, address_of, listen_on_first
    from raftkafka.console.records.registry_option import open_serdes
    from raftkafka.console.server import Options, run
    from raftkafka.console.target import Target

    if bootstrap is None:
        if command_config is not None:
            raise ClusterError("--command-config needs --bootstrap-server. A cluster selected by --name is opened as its administrator.")
        if listen_fd is None:  # otherwise `cluster up` has just repaired the cluster
            current_layout(name, connects=True)
    else:
        try:
            parse_bootstrap(bootstrap)
        except ValueError as error:
            raise ClusterError(str(error)) from None
    target = (
        Target(name=name)
        if bootstrap is None
        else Target(
            bootstrap=bootstrap, given=_security(command_config), given_file=os.path.abspath(command_config) if command_config else ""
        )
    )
    target.own_password = os.environ.get(PASSWORD_VARIABLE) or target.own_password
    serdes = open_serdes(schema_registry, descriptor_paths)
    if listen_fd is not None:
        listener = socket.socket(fileno=listen_fd)
    else:
        try:
            listener = listen_on_first(host, PORTS if port is None else [port])
        except OSError as error:
            raise ClusterError(
                f"the console cannot listen on {host}{f':{port}' if port else ''}: {os.strerror(error.errno or 0)}."
            ) from None
        print(f"console  {address_of(listener)}   (press Ctrl-C to stop)", flush=True)
    if target.password() == target.own_password and not os.environ.get(PASSWORD_VARIABLE):
        print(f"password {target.own_password}   (with any user name; set {PASSWORD_VARIABLE} to choose one)", flush=True)
    hosts = (*allowed_hosts, *([host] if host not in ("0.0.0.0", "::") else []))
    run(listener, Options(target=target, read_only=read_only, allowed_hosts=hosts, serdes=serdes))
    sys.exit(0)


def _security(path: str | None) -> ClientSecurity:
    from raftkafka.client.security import PLAINTEXT_SECURITY, ClientSecurity, SecurityError
    from raftkafka.cluster.layout import ClusterError
    from raftkafka.tools.command_line.properties_file import read_properties
    from raftkafka.tools.errors import ToolError

    try:
        return PLAINTEXT_SECURITY if path is None else ClientSecurity.of(read_properties(path))
    except (ToolError, SecurityError) as error:
        raise ClusterError(str(error)) from None
