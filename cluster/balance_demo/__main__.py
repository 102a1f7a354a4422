"""`python -m raftkafka.cluster.balance_demo`, which `make balance-demo` calls."""

from __future__ import annotations

import sys
from pathlib import Path

import click

from raftkafka.cluster.options.output_files import writable_file
from raftkafka.cluster.options.repeated_options import StandaloneCommand
from raftkafka.operating_system import exit_on_windows


@click.command(cls=StandaloneCommand)
@click.option(
    "--time",
    "seconds",
    type=click.FloatRange(min=4),
    default=60.0,
    show_default=True,
    help="Duration in seconds. The load shifts halfway through.",
)
@click.option(
    "--svg",
    "picture_path",
    type=click.Path(path_type=Path),
    callback=writable_file,
    help="Also write a chart of the load over time to this file.",
)
def main(seconds: float, picture_path: Path | None) -> None:
    """Show how three brokers balance a skewed load: all leaders on one, then a load that shifts."""
    from raftkafka.cluster.balance_demo.run import demonstrate  # This import fails on Windows.

    try:
        sys.exit(demonstrate(seconds=seconds, picture_path=picture_path))
    except KeyboardInterrupt:
        sys.exit(130)


exit_on_windows()
if __name__ == "__main__":
    main()
