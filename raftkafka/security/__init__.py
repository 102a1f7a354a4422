"""Authentication (TLS and SASL) and authorization (ACLs). This package opens no sockets; `server` and `broker` call it.

Read in this order:
1. `listener_keys.py` decides which configs apply to a listener.
2. `exchange.py` is the interface of a SASL mechanism. `plain.py`, `scram.py` (with `scram_decoys.py`) and `oauth.py` implement it, and
   `sasl.py` and `jaas.py` read their configs.
3. `tls.py` builds TLS contexts from `stores.py` and `tls_versions.py`. `certificate_names.py`, `principal_rules.py` and `java_regex.py`
   map a client certificate to a principal.
4. `authorizer.py` checks a principal's requests against the ACLs.

`basic.py` is HTTP Basic authentication for the HTTP endpoints.
"""
