"""The web console: a separate process that polls a cluster and serves a page for inspecting it and injecting faults.

Read the modules in this order:
1. `server` starts the process, `guard` does access control, and `app` collects the routes.
2. `console` holds the shared state, `target` connects to the cluster, and `handlers` has the helpers for HTTP handlers.
3. `watcher` polls the nodes while a page is open (`open_pages`). `health`, `event_log`, `topic_stats` and `latencies` derive more
   data, and `live_state` pushes all of it to the pages.
4. Each feature has one module: `topics`, `messages`, `settings`, `groups`, `transactions`, `brokers`, `acls`, `users`, `quotas`, `faults`,
   `workload`, `trace`, `balance` and `exporter`. `messages` builds on `search`, `records`, `record_formats` and `schemas`.

The page itself is in `pages/`, starting with `main.js`. Its English and Korean texts are in `pages/texts/`.
"""
