"""The group coordinator: classic groups, consumer groups, share groups and committed offsets, replicated through `__consumer_offsets`.

Read `raftkafka.coordinator` first, and then these modules in order:

    coordinator                  routes each group request to the partition that stores the group
    records, state               the records of the topic, and the state that they replay into
    group_table, shard           the groups of one partition, and their life cycle on this broker
    classic_group, rebalance     the state machine of the classic protocol
    joining, syncing, leaving    JoinGroup, SyncGroup, Heartbeat and LeaveGroup
    commits, removal             OffsetCommit, OffsetFetch, deletion and expiry
    transactional_commits        TxnOffsetCommit, with `staged_offsets`
    modern, consumer, share      groups whose partitions the coordinator assigns (KIP-848, KIP-932)
"""
