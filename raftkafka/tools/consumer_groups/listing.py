"""--list: prints the names of groups, or a table with their types and states, optionally filtered."""

from __future__ import annotations

from raftkafka.base.tables import padded, widest
from raftkafka.client.cluster import ClusterClient
from raftkafka.tools.command_line.options import Options
from raftkafka.tools.consumer_groups.groups import listed_groups
from raftkafka.tools.errors import UsageError

_STATES = ("Empty", "Reconciling", "CompletingRebalance", "Assigning", "Dead", "PreparingRebalance", "Stable")
_TYPES = ("Consumer", "Classic")
_NAME_WIDTH, _NAME_ROOM, _COLUMN_WIDTH = 15, 10, 20


async def list_groups(cluster: ClusterClient, options: Options) -> None:
    """Prints the groups. Raises `UsageError` for an unknown state or type."""
    states = chosen(options.text("state"), _STATES, "state list")
    types = chosen(options.text("type"), _TYPES, "types list")
    groups = await listed_groups(cluster, states=states, types=types)
    if not options.has("state") and not options.has("type"):
        for group in groups:
            print(group.group_id)
        return
    widths = [widest((group.group_id for group in groups), _NAME_WIDTH) + _NAME_ROOM, _COLUMN_WIDTH, _COLUMN_WIDTH]
    rows = [
        ("GROUP", "TYPE", "STATE"),
        *((group.group_id, (group.group_type or "unknown").capitalize(), group.group_state) for group in groups),
    ]
    hidden = [column for column, is_shown in enumerate((True, options.has("type"), options.has("state"))) if not is_shown]
    print(*padded(rows, widths, without=hidden), sep="\n")


def chosen(text: str | None, known: tuple[str, ...], what: str) -> tuple[str, ...]:
    """Returns the known names in a comma-separated list, ignoring case. Raises `UsageError` for any other."""
    if not text:
        return ()
    by_lower = {name.lower(): name for name in known}
    given = [part.strip().lower() for part in text.split(",")]
    if any(part not in by_lower for part in given):
        raise UsageError(f"Invalid {what} '{text}'. Valid {what.split()[0].rstrip('s')}s are: {', '.join(known)}")
    return tuple(by_lower[part] for part in given)
