"""Share group membership (KIP-932): the group coordinator assigns partitions, and several members may consume the same partition.

Read `group.modern` first, and then these modules in order:

    share_group, changes     the replicated state, and the records that change it
    heartbeat                ShareGroupHeartbeat: a member joins, keeps its session alive and leaves
    target                   computes the target assignment
    partition_states         initializes and deletes share-partition state in the share coordinator
    offsets, describing      admin requests

Partition leaders decide which member gets which record; see `raftkafka.share`. A broker imports this package only when it first needs it.
"""
