"""What a report says about each client: its library, its settings, its activity and its findings."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence

import attrs

from jepsen_like.application import kinds
from jepsen_like.application.checks.client_bugs import find_hangs, hang_note
from jepsen_like.application.checks.evidence import moved_times
from jepsen_like.application.checks.stalls import Stall
from jepsen_like.application.findings import Finding
from jepsen_like.application.libraries import libraries_of
from jepsen_like.application.observations import NORMAL_CODES, Client, Observations, error_name, grouped
from jepsen_like.application.traits import TRAIT_ORDER


@attrs.frozen(kw_only=True)
class ClientSection:
    """Everything about one client. `active_s` holds the times at which it produced or fetched records successfully."""

    client: str
    identity: Client
    libraries: Sequence[str]
    """The libraries that it may use."""
    settings: Mapping[str, Sequence[str]]
    totals: Mapping[str, int]
    errors: Mapping[str, int]
    findings: Sequence[Finding]
    stalls: Sequence[Stall]
    notes: Sequence[str]
    active_s: Sequence[float]


def client_sections(
    seen: Observations, found: Sequence[Finding], stalls: Sequence[Stall], notes: Mapping[str, list[str]]
) -> list[ClientSection]:
    """Returns a section for each client that has sent a request, in order of name."""
    sends, commits = grouped(seen.sends, lambda each: each.client), grouped(seen.commits, lambda each: each.client)
    deliveries, moved = grouped(seen.deliveries, lambda each: each.client), moved_times(seen)
    hangs = list(find_hangs(seen))
    sections = []
    for client, requests in sorted(grouped(seen.requests, lambda each: each.client).items()):
        traits, share, identity = seen.traits.get(client, {}), seen.shares.get(client), seen.identity(client)
        own = [each for each in found if each.client == client]
        totals = {
            "records acknowledged": sum(each.header.record_count for each in sends[client] if each.is_acknowledged),
            "records sent with acks=0": sum(each.header.record_count for each in sends[client] if not each.acks),
            "retries recognized by the broker": sum(each.is_acknowledged and each.offset is None for each in sends[client]),
            "offsets fetched": sum(each.end_offset - each.start_offset for each in deliveries[client]),
            "commits": sum(each.is_accepted for each in commits[client]),
            "records acquired": share.acquired if share else 0,
            "records acquired again": share.redelivered if share else 0,
        }
        hang_notes = [hang_note(seen, hang) for hang in hangs if hang.client == client]
        sections.append(
            ClientSection(
                client=client,
                identity=identity,
                libraries=libraries_of(seen, client),
                settings={name: sorted(traits[name]) for name in TRAIT_ORDER if name in traits},
                totals={name: count for name, count in totals.items() if count},
                errors=dict(Counter(error_name(each.error) for each in requests if each.error not in NORMAL_CODES).most_common()),
                findings=own,
                stalls=[each for each in stalls if each.client == client],
                notes=[*dict.fromkeys(notes.get(client, ())), *hang_notes[:1], *_risks(traits, own)],
                active_s=moved.get(client, ()),
            )
        )
    return sections


def _risks(traits: Mapping[str, set[str]], found: Sequence[Finding]) -> Iterator[str]:
    """Yields the settings that allow an error which this run did not show."""
    names = {each.kind.name for each in found}
    for acks, kind in (("0", kinds.LOST_WITH_ACKS_0), ("1", kinds.LOST_WITH_ACKS_1)):
        if acks in traits.get("acks", ()) and kind.name not in names:
            yield f"No loss was seen in this run, but acks={acks} allows it when a leader fails. acks=all prevents it."
    if "off" in traits.get("idempotence", ()) and traits["acks"] != {"0"} and kinds.DUPLICATED.name not in names:
        yield "No duplicate was seen in this run, but a retry without idempotence can cause one."
