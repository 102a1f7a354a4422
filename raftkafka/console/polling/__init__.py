"""The live state of the cluster. Start with `watcher`, which polls the nodes while a page is open (`open_pages`).

`page_state` and `event_log` present its snapshots. `topic_stats`, `lag` and `latencies` measure more, and `live_state` pushes all of it to
the pages.
"""
