"""Log compaction. Read `log_cleaner`, then the steps of one cleaning: `plan`, `round`, `filter` and `swap`."""
