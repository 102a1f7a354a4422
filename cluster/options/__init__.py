"""The options that several commands have in common.

Read in this order:
- `settings` and `racks`: turn `--set`, `--like-kafka` and `--racks` into broker configs.
- `stored_settings`: keeps these options for nodes that start later.
- `repeated_options`: what happens if an option is given twice.
- `output_files`: checks the paths to which a command will write.
"""
