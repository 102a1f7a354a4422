"""`raftkafka chaos --run`: runs any Kafka application under faults, and checks it by what the brokers observed.

Read in this order:
- `run`: one run, from starting the cluster to writing the reports. `process` runs the application, and `plan` chooses the default faults.
- `observations`: what the brokers saw. `capture_reader` builds it from their capture files.
- `analysis`: the verdict, with one section per client id. `findings` lists the kinds of finding and their advice.
- The checks, which are pure functions of the observations: `producers`, `consumers`, `members`, `stalls` and `storms`.
- `text_report`, `html_report` and `ci_reports` (JSON and JUnit XML).
"""
