"""`raftkafka chaos --run`: runs any Kafka application under faults, and checks it by what the brokers observed and by its output.

Read in this order:
- `settings`: what the user has asked for. `thresholds` has every duration that can change a verdict.
- `selection`: which trials the user has chosen. `trial_results` says what became of each.
- `running`: one run, from starting the cluster to writing the reports. It uses these parts:
  - `inputs` sends the input, and `outputs` reads the outputs and says what they must contain.
  - `processes` starts the user's commands, and kills, pauses and stops the instances.
  - `measuring` watches the application without faults, and `faults` then aims the faults with the `measurements`.
    `setup_problems` has what can go wrong before the first fault.
  - `live` has what the run knows while it is in progress, and `window` says which observations it keeps.
- `observations`: what the brokers saw. `capture_reader` builds it from their capture files, and `logs` says what is stored in the end.
  `activity` tells from it when the application worked, and `pipeline` adds where each id is.
  `open_transactions` tells for how long an ended process may have blocked the application.
- `checks`: pure functions that state facts. `analysis` combines their results into the `verdict`.
- `diagnosis`: guesses at causes, and never changes the verdict. `coverage`, `client_sections` and `chart_data` have the rest of the result.
- `short_plans` picks the faults after which an error began, and `shrinking` tests by experiment which of them it needs.
- `findings` and `kinds`: what a check reports, and its advice. `libraries` words it for each client library and framework.
  `advised_settings` leaves out what a client has already, and `merged_warnings` gives one warning for each event.
- `reports`: the summary, text, HTML, JSON and JUnit XML.
"""
