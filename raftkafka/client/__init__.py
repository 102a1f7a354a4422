"""A small Kafka client on Trio, for the tools, the web console and cluster management.

Read it in this order:

1. `connection.py` sends requests over one connection and negotiates API versions.
2. `cluster.py` routes requests to the controller, a coordinator or partition leaders, and retries them.
3. `security.py` and `security_keys.py` parse the TLS and SASL configs, and `login.py` runs the SASL exchange.
4. `oauth_tokens.py` and `http_fetch.py` obtain OAUTHBEARER tokens.
5. `fetching.py` reads records, and `partitioner.py` chooses the partition for a key.
"""
