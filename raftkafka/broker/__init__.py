"""One Kafka node (a broker, a controller or both) as a state machine that does no I/O. The server and the simulator both run it.

Read in this order:
1. `node_port.py` and `effects.py`: the events that go into a node, and the effects that come out.
2. `node.py`: dispatches each event, and moves outputs between the components. `component_list.py` defines how it calls them.
3. `components.py`: builds the components from the config. `services.py` holds those that request handlers use.
4. `requests/router.py`, then `handlers/produce.py`: the path of one client request.

The packages, by subject:
- `config/`: loads and validates the broker config.
- `bootstrap/`: formats the log directories before the first start.
- `network/`: connections, SASL authentication and inter-broker requests.
- `requests/`: routes, orders, delays and forwards client requests.
- `handlers/`: one module for each Kafka API.
- `authorization/`: the ACL checks of each API.
- `quota/`: client quotas and connection limits.
- `membership/`: registration, heartbeats, the session with the controller, and graceful shutdown.
- `quorum/`: connects the node to the metadata quorum and to the active controller.
- `replicas/`: connects the replica manager to the rest of the node.
- `coordinators/`: connects the group, transaction and share coordinators to the rest of the node.
- `metrics/`: counters and the Prometheus page.
"""
