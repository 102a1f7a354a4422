"""The last client of a run. It ends the open transactions and reads every partition, so that the checker can tell what was lost."""

from __future__ import annotations

from collections.abc import Iterator

from jepsen_like.chaos.clients.share_worker import drain_share_group
from jepsen_like.chaos.clients.transactional_worker import COPY_KEYS, end_transactions
from jepsen_like.chaos.clients.worker import Consumers, WorkerContext
from jepsen_like.chaos.clients.workload import final_reads


def read_back(context: WorkerContext) -> Iterator[str]:
    """Yields a sentence for each step that did not complete."""
    settings = context.settings
    for transactional_id in end_transactions(context):
        yield f"The last transaction of {transactional_id} could not be ended."
    if settings.consumers is Consumers.SHARE and not drain_share_group(context):
        yield "The share group did not consume all records in time."
    if not final_reads(context, [*settings.keys, *(COPY_KEYS if settings.transactional_workers else ())]):
        yield "The final reads did not get past every known offset."
