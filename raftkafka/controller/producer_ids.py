"""Allocates blocks of producer ids to brokers. No id is allocated twice (KIP-730)."""

from __future__ import annotations

import random

from raftkafka.base.ids import NO_NODE
from raftkafka.controller.decision import Decision
from raftkafka.metadata.control_messages import AllocateProducerIds, AllocateProducerIdsReply
from raftkafka.metadata.image import MetadataImage
from raftkafka.metadata.records import ProducerIdsRecord

BLOCK_SIZE = 1_000
SKIPPED_BLOCKS = 100_000


def decide_allocate_producer_ids(image: MetadataImage, request: AllocateProducerIds) -> Decision:
    """Allocates the next block. Its ids are used up even if the response is lost.

    Late or repeated copy: Each copy that is accepted gets a new block, so it only wastes ids.
    """
    first = image.next_producer_id
    record = ProducerIdsRecord(node_id=request.node_id, broker_epoch=request.broker_epoch, next_producer_id=first + BLOCK_SIZE)
    return Decision(reply=AllocateProducerIdsReply(first_producer_id=first, count=BLOCK_SIZE), records=[record])


def skip_producer_ids(image: MetadataImage, rng: random.Random) -> ProducerIdsRecord:
    """Returns a record that leaves out the ids which a lost end of the metadata log may have allocated.

    The logs may still know such an id. A leader would then drop the batches of a new producer as duplicates. The distance is random,
    because the same backup may be restored again.
    """
    block_count = rng.randrange(SKIPPED_BLOCKS, 1_000 * SKIPPED_BLOCKS)
    return ProducerIdsRecord(node_id=NO_NODE, broker_epoch=-1, next_producer_id=image.next_producer_id + block_count * BLOCK_SIZE)
