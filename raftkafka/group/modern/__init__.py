"""The code that consumer groups and share groups have in common. Apache Kafka calls these two types *modern* groups.

In both, the coordinator computes a target assignment, and members learn of it through a single heartbeat request. Each type has its own
state class and passes it to the functions here. Read these modules in order:

    values, group    the epochs, and the base class of both state classes
    changes, draft   the common records, and the changes that one request collects
    target           bumps the group epoch and writes the target assignment
    heartbeat        the common steps of a heartbeat
    pacing           decides the heartbeat interval, and how often the target is computed
    describing       the common part of the two describe APIs
"""
