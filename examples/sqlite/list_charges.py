"""The output command of the chaos test.

It prints the order id of each charge, one on each line.
"""

import os
import sqlite3

database = sqlite3.connect(os.environ["DATABASE"], timeout=30)
for (order_id,) in database.execute("SELECT order_id FROM charges").fetchall():
    print(order_id)
