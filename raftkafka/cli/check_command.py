"""`raftkafka check HISTORY`: runs the consistency checker on a recorded history."""

from __future__ import annotations

import sys
from pathlib import Path

import click

from raftkafka.cluster.output_files import writable_folder


@click.command("check")
@click.argument("history", type=click.Path(path_type=Path))
@click.option(
    "--out", type=click.Path(path_type=Path), callback=writable_folder, metavar="DIRECTORY", help="Also write SVG plots to this directory."
)
def check(history: Path, out: Path | None) -> None:
    """Check a recorded client history for consistency.

    HISTORY is a file of JSON lines with the operations of the clients and their results.

    Exit codes: 0 valid, 1 invalid, 2 bad input, 3 unknown (no record was produced, or none was consumed).
    """
    from jepsen_like.command import BAD_INPUT, check_command

    code, text = check_command(history, out)
    click.echo(text, nl=False, err=code == BAD_INPUT)
    sys.exit(code)
