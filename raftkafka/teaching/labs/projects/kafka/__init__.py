"""The Kafka replication project. `controller` is given to the student. The other modules are as in the Raft project."""
