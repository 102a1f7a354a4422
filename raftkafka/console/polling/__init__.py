"""The live state of the cluster. Start with `watcher`, which polls the nodes while a page is open (`open_pages`).

`health`, `event_log`, `topic_stats` and `latencies` derive more data, and `live_state` pushes all of it to the pages.
"""
