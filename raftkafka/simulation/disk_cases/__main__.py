"""`python -m raftkafka.simulation.disk_cases SEED`: repeats one case, and prints its steps within the event log of its nodes."""

from __future__ import annotations

import click

from raftkafka.simulation.disk_cases.draw import draw_case
from raftkafka.simulation.disk_cases.simulated import run_case
from raftkafka.simulation.world import Violation


@click.command()
@click.argument("seed", type=int)
def main(seed: int) -> None:
    """Repeat one case of the search `disks`, and print its event log."""
    try:
        run_case(draw_case(seed), sink=click.echo)
    except Violation as violation:
        raise click.ClickException("\n".join((str(violation), *violation.__notes__))) from None
    click.echo("The case passed.")


if __name__ == "__main__":
    main()
