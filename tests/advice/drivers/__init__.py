"""The programs that use the advice, one for each library.

A driver reads a JSON list of jobs from its standard input, and does them concurrently. For each job, it appends one JSON line to the file
`results`, with the job's `name`, the `values` that it has processed, and the `errors` that ended it.

A job has these fields:

- `name`: its client id, group id and transactional id. It reads the topic `NAME-in` and writes to `NAME-out`.
- `bootstrap`: the addresses of the brokers.
- `settings`: the settings for each place, as the advice has them. The Go drivers get them at compile time instead.
- `action`: one of those below.

Actions:
- `produce` sends the values 0 to 4, each in a batch of its own if the library allows, and waits for the results.
- `consume` processes records and commits them, until the value 4 is committed. If that commit fails, the record may never be
  delivered again, so the driver must not wait for it. The value `poison` makes the processing fail.
- `revoke` is like `consume`, but commits only when a rebalance revokes its partitions, if the library has a callback for that.
- `copy` is like `consume`, and its processing writes each record to the output.
- `transact` is like `copy`, in transactions. It aborts the first one, and any whose offsets the group rejects.
- `create` creates the topic `NAME-new`.

A driver that does not finish gets SIGQUIT, and should then print its stacks.
"""
