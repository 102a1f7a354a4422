"""The transaction coordinator: the state of each transactional id, replicated through `__transaction_state`.

Read `raftkafka.coordinator` first, and then these modules in order:

    values            the states of a transaction
    transitions       computes the next state for each request
    coordinator       routes requests, writes the new state, and responds when it is committed
    shard, markers    send the markers of a decided transaction, and handle timeouts and expiry
    records, state    the records of the topic, and the state that they replay into
    overview          DescribeTransactions and ListTransactions
"""
