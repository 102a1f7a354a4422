"""Reads the application's outputs, and finds the ids of the inputs in them.

Read in this order:
- `settings`: the outputs that the user has named, and what the user has declared about them.
- `appearances`: what every reader returns, whatever the kind of output.
- `topics`: reads output topics from the brokers' captures. `commands` runs an output command, and `printout` finds the ids in its lines.
- `expectation`: where and how often an id must appear.
"""
