"""Declares every config once, with its type, default, allowed values and description.

Parsing, validation, environment variables, DescribeConfigs and `raftkafka config keys` follow from these declarations (see
`metadata.config_defs`). CONTRIBUTING.md has the recipe for a new config.

Read in this order:
1. `definition.py`: what a declaration contains.
2. `broker.py`, `topic.py` and `group.py`: one class for each kind of config. Components read the attributes of these classes.
3. `node.py` and `security.py`: the broker configs that are only meaningful together, such as listeners and key stores.
4. `ignored.py`: the configs of Apache Kafka that are accepted but have no effect.

Sources: Apache Kafka 4.3.1. Types, defaults and allowed values come from its released jar and from the responses of a running broker.
"""
