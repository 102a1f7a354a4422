"""What a report says about each client: its library, its settings, its activity and its findings."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping, Sequence

import attrs

from jepsen_like.application import kinds
from jepsen_like.application.activity import moved_times
from jepsen_like.application.checks.client_bugs import find_hangs, hang_note
from jepsen_like.application.checks.stalls import Stall
from jepsen_like.application.findings import Finding
from jepsen_like.application.libraries import framework_of, libraries_of
from jepsen_like.application.observations import NORMAL_CODES, Client, Observations, Request, error_name, grouped
from jepsen_like.application.traits import TRAIT_ORDER


@attrs.frozen(kw_only=True)
class ClientSection:
    """Everything about one client. `active_s` holds the times at which it produced or fetched records successfully."""

    client: str
    identity: Client
    libraries: Sequence[str]
    """The libraries that it may use."""
    framework: str | None = None
    """The framework that configures its library, if any."""
    settings: Mapping[str, Sequence[str]]
    totals: Mapping[str, int]
    errors: Mapping[str, int]
    findings: Sequence[Finding]
    stalls: Sequence[Stall]
    notes: Sequence[str]
    active_s: Sequence[float]

    @property
    def advised_libraries(self) -> Sequence[str]:
        """The libraries in whose names it gets advice. The user of a framework does not call its library."""
        return [self.framework] if self.framework else self.libraries


def client_sections(
    seen: Observations, found: Sequence[Finding], stalls: Sequence[Stall], notes: Mapping[str, list[str]]
) -> list[ClientSection]:
    """Returns a section for each client that has sent a request, in order of name."""
    requests_by_client = grouped(seen.requests, lambda request: request.client)
    hangs_by_client = grouped(find_hangs(seen), lambda hang: hang.client)
    totals_by_client = _totals_by_client(seen)
    active_times = moved_times(seen)
    sections = []
    for client, requests in sorted(requests_by_client.items()):
        traits = seen.traits.get(client, {})
        findings = [finding for finding in found if finding.client == client]
        own_notes = list(dict.fromkeys(notes.get(client, ())))
        if hangs := hangs_by_client[client]:
            own_notes.append(hang_note(seen, hangs[0]))
        own_notes.extend(_risks(traits, findings))
        sections.append(
            ClientSection(
                client=client,
                identity=seen.identity(client),
                libraries=libraries_of(seen, client),
                framework=framework_of(seen, client),
                settings={name: sorted(traits[name]) for name in TRAIT_ORDER if name in traits},
                totals={name: count for name, count in totals_by_client[client].items() if count},
                errors=_error_counts(requests),
                findings=findings,
                stalls=[stall for stall in stalls if stall.client == client],
                notes=own_notes,
                active_s=active_times.get(client, ()),
            )
        )
    return sections


def _totals_by_client(seen: Observations) -> Mapping[str, Counter[str]]:
    """Counts what each client has done. The names are in the order in which a report shows them."""
    totals: dict[str, Counter[str]] = defaultdict(Counter)
    for send in seen.sends:
        record_count = send.header.record_count
        is_recognized_retry = send.is_acknowledged and send.offset is None
        totals[send.client]["records acknowledged"] += record_count if send.is_acknowledged else 0
        totals[send.client]["records sent with acks=0"] += record_count if send.acks == 0 else 0
        totals[send.client]["retries recognized by the broker"] += 1 if is_recognized_retry else 0
    for delivery in seen.deliveries:
        totals[delivery.client]["offsets fetched"] += delivery.end_offset - delivery.start_offset
    for commit in seen.commits:
        if commit.is_accepted:
            totals[commit.client]["commits"] += 1
    for client, share in seen.shares.items():
        totals[client]["records acquired"] = share.acquired
        totals[client]["records acquired again"] = share.redelivered
    return totals


def _error_counts(requests: Sequence[Request]) -> dict[str, int]:
    """Counts the error responses by name, with the most frequent one first."""
    names = [error_name(request.error) for request in requests if request.error not in NORMAL_CODES]
    return dict(Counter(names).most_common())


def _risks(traits: Mapping[str, set[str]], findings: Sequence[Finding]) -> Iterator[str]:
    """Yields a note for each setting that allows an error which this run did not show."""
    found_names = {finding.kind.name for finding in findings}
    used_acks = traits.get("acks", set())
    for acks, loss in (("0", kinds.LOST_WITH_ACKS_0), ("1", kinds.LOST_WITH_ACKS_1)):
        if acks in used_acks and loss.name not in found_names:
            yield f"No loss was seen in this run, but acks={acks} allows it when a leader fails. acks=all prevents it."
    # A producer with acks=0 never learns of a failure, so it does not retry.
    may_retry = used_acks != {"0"}
    if "off" in traits.get("idempotence", ()) and may_retry and kinds.DUPLICATED.name not in found_names:
        yield "No duplicate was seen in this run, but a retry without idempotence can cause one."
