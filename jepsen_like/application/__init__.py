"""`raftkafka chaos --run`: runs any Kafka application under faults, and checks it by what the brokers observed and by its output.

Read in this order:
- `settings`: what the user has asked for. `inputs` sends the input, and finds its ids in any output.
- `processes`: starts the user's commands, and kills, pauses and stops the instances.
- `running`: one run, from starting the cluster to writing the reports.
- `observations`: what the brokers saw. `capture_reader` builds it from their capture files, and `logs` says what is stored in the end.
- `checks`: pure functions of the observations. `analysis` combines their results into the verdict, with `client_sections`.
- `findings` and `kinds`: what a check reports, and its advice. `libraries` words it for each client library and framework.
- `reports`: text, HTML, JSON and JUnit XML.
"""
