"""Writes one picking list for each batch of orders, in transactions.

The bug: after an abort, the service fetches the orders again but keeps its list, so the next record has them twice.
"""

from service import FIXED, TransactionalProcessor, id_of, stopping

processor = TransactionalProcessor("picking")
picking_list = []
while not stopping.is_set():
    orders = processor.next_batch()
    if not orders:
        continue
    picking_list += [id_of(order) for order in orders]
    is_committed = processor.commit([("picking-lists", None, {"orders": picking_list})])
    if is_committed or FIXED:
        picking_list = []
processor.close()
