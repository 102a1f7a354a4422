"""Record delivery for share groups (KIP-932): many members consume one partition, and each record is locked to one member at a time.

Membership is in `raftkafka.group.share`. Read these modules in order:

    share_partition, runs       the state machine that tracks the delivery state of each record
    led_partition               loads that state from the share coordinator, and writes changes back
    leader, sessions, fetches   ShareFetch and ShareAcknowledge on the partition leader
    coordinator, decisions      the share coordinator
    states, state_records       its replicated state in `__share_group_state`

A broker imports this package only when it first needs it, which shortens startup.
"""
