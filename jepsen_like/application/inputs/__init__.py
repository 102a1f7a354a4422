"""The input of a run: what is sent to the application, and which of it was accepted.

Read in this order:
- `settings`: what the user has asked for. `templates` makes records with new ids, and `files` reads the user's own records.
- `feeder`: the thread that sends the input. `pace` decides how many inputs are due.
- `source`: the interface of a way to send an input. `topic_source` produces records, and `command_source` gives ids to the user's
  command. `command_pipes` connects to that command, and `command_reports` parses what it prints.
- `ledger`: every input that was sent, with its outcome. `ids` finds their ids in an output of any format.
"""
