"""The cluster metadata: the records of the metadata log, the immutable image that they replay into, and the rules for configs.

The controller writes records to the Raft log. Every node replays the committed records into its own `MetadataImage`.

Read the modules in this order:

1. `records`: the record types and their encoding.
2. `image`: replay, deltas and snapshots.
3. `brokers` and `topics`: the main parts of the image. `configs`, `client_quotas`, `acls`, `scram` and `session_timeouts` are the others.
4. `control_messages`: the requests that brokers send to the controller.
5. `config_defs`, `config_layers`, `config_resolver` and `config_checks`: parsing, precedence and validation of the configs that the
   `config` package declares.
"""
