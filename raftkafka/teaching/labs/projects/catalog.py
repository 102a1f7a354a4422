"""The projects, by name."""

from __future__ import annotations

from raftkafka.teaching.labs.projects.kafka.cases import KAFKA_REPLICATION
from raftkafka.teaching.labs.projects.raft.cases import RAFT

PROJECTS = {project.name: project for project in (RAFT, KAFKA_REPLICATION)}
