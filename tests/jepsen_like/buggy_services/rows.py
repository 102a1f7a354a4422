"""Prints the rows of a table in the applications' SQLite database, one on each line, in the order of insertion."""

import os
import sqlite3
import sys

database = sqlite3.connect(f"{os.environ['RAFTKAFKA_SCRATCH']}/shop.db", timeout=60)
for row in database.execute(f"SELECT * FROM {sys.argv[1]} ORDER BY rowid").fetchall():
    print(*row)
