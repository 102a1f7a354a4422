"""The Kafka replication project.

Start with `controller`, which is given to the student. The other modules are as in the Raft project, and `links` takes the
place of `late_copies`.
"""
