"""Operations on a running cluster: `make scale-out`, `scale-in`, `wipe`, `roll` and `secure`. docs/operate/elastic.md has examples.

An interrupted command can be run again. It finds the remaining work from the cluster's metadata and the node states in `cluster.json`.

Start with `commands`, then `scaling`, which uses `describe`, `reassignment`, `throttle` and `quorum`. `rolling`, `wiping` and
`enable_security` are the other commands.
"""
