"""The state of a node's connections. The sockets themselves belong to the server or the simulator.

Read in this order:
1. `connection.py`: an inbound connection and its ordered responses.
2. `authentication.py`: the SASL exchange on a new connection. `authentication_state.py` holds its state, and
   `scram_users.py` looks up the credentials.
3. `peer_identity.py`: distinguishes other nodes from clients.
4. `inter_broker_client.py`: sends Kafka requests to other brokers.
"""
