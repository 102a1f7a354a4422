"""Loads and validates the config of a node. The `config` package declares the keys.

Read in this order:
1. `broker_config.py`: the typed result, `BrokerConfig`.
2. `properties.py`: collects the entries of `server.properties`, the environment and the overrides. It uses `environment.py`,
   `java_options.py` and `providers.py`.
3. `loader.py`: turns the entries into a `BrokerConfig`. It uses `listeners.py`, `property_checks.py`, `security_checks.py` and
   `notices.py`.
4. `alter_validation.py` and `dynamic.py`: validate and apply config changes while the broker runs.
"""
