"""Log directories. Read `log_directory` and `placement` first. `relocation`, `moves` and `replacement` move a log between them."""
