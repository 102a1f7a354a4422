"""`raftkafka generate ...`: prints files for Prometheus and Grafana, and writes example services and scripts for the Kafka tools."""

from __future__ import annotations

import re
import shutil
import sys
from pathlib import Path

import click

from raftkafka.base.data_files import EXAMPLES
from raftkafka.cli.cluster_commands import name_option, reports_errors
from raftkafka.cli.help_sections import SectionedGroup

LEFT_BY_RUNS = frozenset({"target", "reports", ".venv", "__pycache__"})
"""The folders that a build or a chaos run leaves in an example. They are not part of it."""
LINK_TO_MANUAL = re.compile(r"\[(?P<text>[^\]]+)\]\(\.\./\.\./(?P<page>docs/[^)#]+)[^)]*\)")
"""A Markdown link from an example to a page of the manual. It works only in a checkout."""


@click.group("generate", cls=SectionedGroup)
def generate() -> None:
    """Generate examples, monitoring configs and tool scripts."""


@generate.command("prometheus-config")
@name_option
@reports_errors
def prometheus_config(name: str) -> None:
    """Print a prometheus.yml that scrapes every node and the console.

    The file expects alerts.yml in the same directory.
    """
    from raftkafka.cluster.folder.node_files import http_address
    from raftkafka.cluster.layout import existing_layout
    from raftkafka.cluster.monitoring import prometheus_config
    from raftkafka.cluster.process_control.console_process import console_of
    from raftkafka.cluster.security.securing import ADMIN_NAME, http_password

    layout = existing_layout(name)
    addresses = [address for address in map(http_address, layout.nodes) if address]
    running = console_of(layout)
    if running is None:
        click.echo("The cluster's console is not running, so Prometheus will have no consumer lag.", err=True)
    console = None if running is None else running.address.removeprefix("http://")
    click.echo(prometheus_config(addresses, console=console, user=ADMIN_NAME, password=http_password(layout.directory)))


@generate.command("alerts")
def alerts() -> None:
    """Print an alerts.yml for Prometheus."""
    from raftkafka.cluster.monitoring import alerts

    click.echo(alerts())


@generate.command("grafana-dashboard")
def grafana_dashboard() -> None:
    """Print a dashboard to import into Grafana."""
    from raftkafka.cluster.monitoring import grafana_dashboard

    click.echo(grafana_dashboard())


@generate.command("scripts")
@click.argument("directory", type=click.Path(path_type=Path, file_okay=False), default=Path("bin"))
def scripts(directory: Path) -> None:
    """Write scripts such as kafka-topics.sh.

    DIRECTORY (default: bin) gets one script per Kafka tool, under the name that Apache Kafka uses.
    """
    from raftkafka.tools.scripts import write_scripts

    own = Path(sys.argv[0])
    program = own if own.name == "raftkafka" else Path(shutil.which("raftkafka") or Path(sys.executable).with_name("raftkafka"))
    try:
        write_scripts(directory, program)
    except OSError as error:
        raise click.ClickException(f"{error.filename or directory}: {error.strerror}") from None
    click.echo(f"{directory}: wrote the scripts of the Kafka tools")


@generate.command("example")
@click.argument("name")
@click.argument("directory", type=click.Path(path_type=Path, file_okay=False), required=False)
def example(name: str, directory: Path | None) -> None:
    """Write an example service with its chaos.toml.

    NAME is billing, connect, flink, outbox, protobuf, spring, sqlite or streams. DIRECTORY (default: NAME) must be new or empty.
    """
    names = sorted(path.parent.name for path in EXAMPLES.glob("*/chaos.toml"))
    if name not in names:
        raise click.BadParameter(f"there is no example {name!r}. Choose one of: {', '.join(names)}.", param_hint="NAME")
    directory = directory or Path(name)
    try:
        if directory.exists() and any(directory.iterdir()):
            raise click.ClickException(f"{directory} is not empty. Name a new directory: raftkafka generate example {name} DIRECTORY")
        written = _copy_example(EXAMPLES / name, directory)
    except OSError as error:
        raise click.ClickException(f"{error.filename or directory}: {error.strerror}") from None
    click.echo(f"{directory}: wrote {', '.join(written)}")


def _copy_example(source: Path, directory: Path) -> list[str]:
    """Copies an example and returns the names of its files. Permissions are not copied, because an installation may be read-only."""
    written = []
    for path in source.rglob("*"):
        relative = path.relative_to(source)
        if path.is_file() and LEFT_BY_RUNS.isdisjoint(relative.parts):
            (directory / relative).parent.mkdir(parents=True, exist_ok=True)
            if path.suffix == ".md":
                (directory / relative).write_text(_without_links_to_manual(path.read_text(encoding="utf-8")), encoding="utf-8")
            else:
                shutil.copyfile(path, directory / relative)
            written.append(str(relative))
    return sorted(written)


def _without_links_to_manual(markdown: str) -> str:
    """Replaces each link to the manual with the name of its page, because an installation does not include the manual."""
    return LINK_TO_MANUAL.sub(r"\g<text> (see `\g<page>` in raftkafka's repository)", markdown)
