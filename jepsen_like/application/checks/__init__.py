"""The checks, which are pure functions of the observations. Read in this order:

- `effects`: which clients a fault has hit. `evidence`: whether the run has tested anything.
- `recovery_state`: whether the application works again after a trial, from `resumption` and `rejections`. `recoveries` has the findings.
- `progress`: whether every client works again after the faults.
- `end_to_end`: whether the output has each input. `losses` decides which of the missing inputs are lost.
- `sample_doubts`: whether the measured expectation was wrong.
- `exposures`: the moments at which a crash could lose an input.
- `producers`, `retries`, `transactions`, `consumers`, `members`, `stalls` and `storms`: the mistakes that requests reveal.
- `connections`: why the brokers closed connections.
- `lifecycle`: how the application's processes ended.
- `client_bugs`: the known bug of a client library that explains other findings.
"""
