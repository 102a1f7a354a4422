"""Consumer groups (KIP-848): the coordinator assigns the partitions, and each member moves to its assignment independently.

Read `group.modern` first, and then these modules in order:

    values, consumer_group    the replicated state
    changes                   the records that change it
    heartbeat, joining        ConsumerGroupHeartbeat, the only request of the protocol
    target, assignors         compute the target assignment
    reconciliation            moves one member a step toward its target assignment
    leaving, member_timers    remove members that leave or time out
    classic_members           serves members that still use the classic protocol
    upgrade, downgrade        convert a group between the two protocols while it has members

A broker imports this package only when it first needs it, which shortens startup.
"""
