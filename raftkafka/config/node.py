"""The broker configs that say what a node is and where it is: its id, roles, listeners, quorum and directories.

Each depends on others, so `broker.config.loader` combines them into the attributes of `BrokerConfig`.
"""

from __future__ import annotations

from raftkafka.config.definition import (
    CLUSTER_WIDE,
    INT,
    LIST,
    PER_BROKER,
    STRING,
    ConfigDef,
)

NODE_CONFIGS = (
    ConfigDef(
        "config.providers",
        LIST,
        (),
        mode=CLUSTER_WIDE,
        doc="The names of the config providers that replace placeholders such as ${env:NAME} in config values.",
    ),
    ConfigDef("node.id", INT, None, "[0,...]", doc="The id of this node, which must be unique in the cluster."),
    ConfigDef("broker.id", INT, -1, doc="An older name for node.id."),
    ConfigDef("process.roles", LIST, None, "[broker, controller]", doc="Whether this node is a broker, a controller, or both."),
    ConfigDef(
        "listeners",
        LIST,
        ("PLAINTEXT://127.0.0.1:9092",),
        mode=PER_BROKER,
        kafka_default=("PLAINTEXT://:9092",),
        doc="The addresses on which the node accepts connections, as a list of name://host:port.",
    ),
    ConfigDef(
        "advertised.listeners",
        LIST,
        None,
        doc="The addresses that clients and other nodes are told to connect to, if they differ from those in listeners.",
    ),
    ConfigDef(
        "listener.security.protocol.map",
        STRING,
        "SASL_SSL:SASL_SSL,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT",
        mode=PER_BROKER,
        doc="The security protocol of each listener, as a list of name:protocol.",
    ),
    ConfigDef("controller.listener.names", LIST, None, doc="The names of the listeners that carry the traffic of the controllers."),
    ConfigDef("inter.broker.listener.name", STRING, None, doc="The name of the listener that brokers use to connect to each other."),
    ConfigDef(
        "security.inter.broker.protocol",
        STRING,
        "PLAINTEXT",
        "[PLAINTEXT, SSL, SASL_PLAINTEXT, SASL_SSL]",
        doc="The security protocol between brokers, if inter.broker.listener.name is not set.",
    ),
    ConfigDef(
        "controller.quorum.voters", LIST, (), "non-empty list", doc="The voters of a static metadata quorum, as a list of id@host:port."
    ),
    ConfigDef(
        "controller.quorum.bootstrap.servers",
        LIST,
        (),
        "non-empty list",
        doc="The host:port addresses at which a node first looks for the controllers of a dynamic quorum.",
    ),
    ConfigDef(
        "http.listener",
        STRING,
        "",
        own=True,
        doc="The host:port on which the node serves its metrics and status over HTTP, or empty to serve nothing.",
    ),
    ConfigDef(
        "log.dir",
        LIST,
        ("/tmp/raftkafka-logs",),
        kafka_default=("/tmp/kafka-logs",),
        doc="The directory in which partitions are stored if log.dirs is not set.",
    ),
    ConfigDef("log.dirs", LIST, None, doc="The directories in which partitions are stored."),
    ConfigDef(
        "metadata.log.dir", STRING, None, doc="The directory of the metadata log, which is the first log directory if this is not set."
    ),
)
