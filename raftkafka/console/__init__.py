"""The web console: a separate process that polls a cluster and serves a page for inspecting it and injecting faults.

Read the modules in this order:
1. `server` starts the process, `guard` does access control, and `app` collects the routes.
2. `console` holds the shared state, and `handlers` has the helpers for HTTP handlers. `target`, `client` and `coordinators` reach the
   cluster, also while it has faults.
3. `polling/` collects the state of the cluster and pushes it to the pages.
4. `routes/` has one module for each feature. The message browser builds on `records/`.

The page itself is in `pages/`, starting with `main.js`. Its English and Korean texts are in `base/texts/console.toml`.
"""
