"""Encodes and decodes the Kafka wire protocol for every declared API and version. This package does no I/O.

Read in this order:
1. `schema.py` shows how a message is declared, and `messages/` has the declarations. `api_keys.py` and `registry.py` list the APIs.
2. `compiler.py` builds a codec for each message and version from the types in `primitives.py`.
3. `framing.py` adds the request and response headers.
4. `produce_codec.py` and `fetch_codec.py` are faster, specialized codecs for the two busiest APIs. They share `hot_path.py`.

`json_form.py` converts messages to the JSON that Apache Kafka's tools print.
"""
