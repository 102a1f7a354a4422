"""The simulator's commands: `raftkafka sim`, `sim-many`, `sim-search`, `sim-shrink`, `sim-coverage`, `sim-speed` and `profiles`.

Read in this order:
- `commands`: declares the commands and their options. `arguments` parses the values.
- `one_run`: `raftkafka sim`. `trace` and `summary` print its output.
- `jobs`: runs simulations in worker processes, for `many`, `search` and `shrink`.
- `coverage_run`: `raftkafka sim-coverage`. It starts `coverage_worker`, and prints `coverage_report`.
- `speed`: `raftkafka sim-speed`.
"""
