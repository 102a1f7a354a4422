"""The runtime that the group, transaction and share coordinators have in common.

Each coordinator is a replicated state machine whose log is a partition of an internal topic. Read these modules in order:

    runtime                       loads a partition, appends and replays records, and waits for their commit
    records, timers               the record batches and the timers that the runtime uses
    partitions, errors            map a key to its partition, and a log error to the error that a client sees
    verification, share_states    the requests that brokers send to the transaction and share coordinators
"""
