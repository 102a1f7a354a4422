"""TLS, SASL and ACLs for a local cluster.

Start with `securing`, which writes the credentials and the security settings. `certificates` is its certificate authority.
"""
