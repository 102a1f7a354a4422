"""Opens a log after a crash. Read `log_recovery`, then `segment_scan`. `checkpoint` and `running_marker` limit how much is scanned."""
