"""Every duration and threshold that can change a verdict, each with its reason.

What depends on the application is measured instead: see `measurements`. The lengths of the default faults and the pace of the
input are in `faults/` and `live/pacer`, because they decide what a run does and not how it is judged. A value that only affects how fast
a run polls, or how a report looks, stays beside its use too.
"""

# The input

INPUT_DRAIN_TIMEOUT_S = 30.0
"""How long the run waits for outcomes at the end of the input. The cluster is healthy by then, and little input is outstanding."""

# The application's processes and the user's commands

GRACE_S = 10.0
"""How long a process gets between SIGTERM and SIGKILL. It is the default of `docker stop`."""
FENCED_S = 15.0
"""A zombie learns within this time that it was fenced. Exiting is then correct."""
BEFORE_EXIT_S = 5.0
"""A report quotes an error response that came this shortly before the exit of a process."""
EXIT_AFTER_OUTAGE_S = 60.0
"""An outage explains an exit for this long after its end. A client may be in a backoff, and a framework needs time to shut down."""
PROLONGED_FAILURE_S = 5.0
"""A request that keeps failing for this long can use up the retries of a correct client, which may then exit."""
MAX_RESTARTS = 4
"""How often an instance that fails by itself is restarted. More failures mean that it cannot get past something."""
CONTROL_TIMEOUT_S = 120.0
"""The limit for a command that kills, stops, pauses or resumes an instance. A stop command may wait for the shutdown."""
SETUP_TIMEOUT_S = 300.0
"""The limit for `--setup` and for `--teardown`, which may have to build the application or pull an image."""

# Progress after the faults

SETTLE_S = 3.0
"""How long the application keeps running on the healed cluster. It must then catch up with the records that exist."""
STUCK_S = 30.0
"""Work that has not advanced for this long on a healthy cluster has stopped. No library backs off for longer by default.

The measured start time, output delay and commit intervals are added to it.
"""
STUCK_COMMIT_INTERVALS = 2
"""The first commit after a fault may still go to the old coordinator, and Kafka Connect then waits for its next interval."""
UNMEASURED_COMMIT_S = 70.0
"""How long to wait for a group whose commit interval is unknown. Kafka Connect has the longest default, which is 60 s."""
LONG_JOIN_S = 10.0
"""A JoinGroup request that takes longer waits for a lost member. Shorter ones excuse nothing, or endless rebalances would never fail."""
REQUEST_GAP_S = 1.0
"""A working client sends a request at least this often. A fetch waits for 500 ms by default."""
REPLACED_S = 2.0
"""A client that begins in the same instance, at most this long before another one ends, may replace it under a new client id."""
FOLLOWING_S = 2.0
"""A consumer without a group follows a partition if it fetches, without a rest this long, records that came this long after it began.

A consumer that only loads the partition may still get a few new records, because its last fetch is in flight when it stops.
"""
RECENT_SENDS = 20
"""The number of a producer's last batches from which its pace is estimated. Older ones may be from before a stall."""
MIN_STEADY_SENDS = 10
"""A producer with fewer batches has no pace, so the time of its last one means nothing."""
SAME_MOMENT_S = 0.1
"""The precision with which the capture shows when a killed broker stopped serving."""

# The recovery from a fault of the brokers

FAILOVER_TIMEOUT_S = 120.0
"""The limit for the cluster to elect new leaders, or to move partitions for a fault. It is never held against the application."""
RECOVERY_LIMIT_S = 420.0
"""An application that has not resumed all its work after this long counts as stopped. The measured intervals are added to it.

It exceeds the timeouts that usually end a stall, whose defaults are at most 300 s: `max.poll.interval.ms`, librdkafka's
`message.timeout.ms`, and the periodic refresh of the metadata in most libraries. Such a timeout may begin only when a request to a silent
broker has timed out, so the limit has 120 s for that. A worker of Kafka Connect, for example, waits 40 s for a silent coordinator, and
then starts its tasks after the 300 s of `scheduled.rebalance.max.delay.ms`.

Some defaults are longer: sarama refreshes its metadata every 600 s, and Java, kafka-python and aiokafka close an idle connection after
540 s. A client that only these would cure counts as stopped.
"""
RESUMED_INPUT_COUNT = 12
"""This many consecutive inputs must be processed. The run's own inputs have as many keys, so they reach every partition that is in use."""
REJECTION_WINDOW = 120
"""After a rejected input, this many inputs must show the usual share of rejections. With one in ten rejected, they hardly ever do."""
PENDING_INPUTS_S = 60.0
"""Only the inputs from this long before a wait can show a recovery. If none was accepted for as long, the input command may hang."""
RARE_COMMITS_S = 10.0
"""If an application commits less often than this, only the faults that concern its commits wait for one."""
REACTION_S = 0.6
"""The shortest wait after a fault. Clients need that long to react, and the brokers to record the reaction."""
MIN_REGULAR_BATCHES = 2
"""A partition with fewer batches before the first fault may get none for minutes, so no recovery waits for it."""

# Which fault is the cause

AFTER_RECOVERY_S = 1.0
"""Clients react to a fault for a little longer than the cluster needs to recover from it."""

# Producers

IN_FLIGHT_S = 1.0
"""A client that gives up on a connection may have missed the responses to its requests of this last period."""
RETRY_S = 3.0
"""A producer that can write to a partition again has sent its retries within this time."""
MAX_COMPARED_RECORDS = 300_000
"""The number of records that are searched for duplicates, per client id and topic. It bounds the time of the analysis."""
ENOUGH_REPLICAS = 3
"""With this many replicas, a topic can have min.insync.replicas=2 and still accept writes while a broker is down."""

# Transactions

TRANSACTION_ABORT_DELAY_S = 15.0
"""A coordinator aborts a transaction within this time after its timeout. By default, it looks for such transactions every 10 s."""
MIN_TRANSACTIONS = 10
"""Fewer transactions could alternate with the commits of an unrelated consumer by coincidence."""
ALTERNATING_SHARE = 0.85
"""If a plain commit follows this share of all transactions, both come from one loop. The rest allows for aborts during faults."""
MAX_COMMITS_PER_TRANSACTION = 3
"""A loop may retry its commit or split it by partition. A consumer that commits more often would fill every gap by coincidence."""

# Consumers and their groups

MIN_LOW_COMMITS = 6
"""A correct consumer may happen to be exactly one record behind at a commit, but not at this many different offsets."""
MIN_REBALANCES = 3
"""A fault may cost a member its session once or twice. This many needless rebalances of a group are a pattern."""
SECOND_ROUND_S = 5.0
"""A cooperative rebalance takes two generations, and the second follows within about one heartbeat interval."""
HEARTBEAT_INTERVAL_S = 5.0
"""The longest default time between two heartbeats, which is that of the consumer protocol."""
SILENT_MEMBER_S = 10.0
"""A member that has been silent for less time when the run ends may only be waiting for its next heartbeat. This is two intervals."""
MEMBER_EXIT_S = 3.0
"""A member that disconnects this shortly before its process exits is part of that exit."""

# Stalls after a leader change

SLOW_NOTICE_S = 10.0
"""A client that needs longer to find a new leader has waited for a timeout or a periodic refresh, instead of reacting to the error."""
LONG_STALL_S = 90.0
"""The verdict's own line mentions a stall of this length. It exceeds every library's default timeout of one request."""
SAME_CHANGE_S = 1.0
"""The partitions that one broker loses within this time count as one leader change."""
MAX_CREATION_DELAY_S = 2.0
"""If records usually arrive within this time of their timestamp, the timestamp shows when the application sent them."""
MIN_CREATION_DELAY_S = -0.01
"""A record may seem to arrive just before its timestamp, because timestamps are rounded to milliseconds."""

# Retry storms

MAX_RETRIES_PER_SECOND = 50
"""The limit for one request on one connection. The usual backoff of 100 ms allows 10."""
MAX_LOOKUPS_PER_SECOND = 100
"""The limit for the new connections of a client id, and for its metadata requests. It allows ten clients with the usual backoff."""
STORM_FACTOR = 5
"""A client that always sends many such requests has a storm only at this multiple of its usual rate."""

# Reading the captures

MAX_OBSERVATIONS = 3_000_000
"""The limit for the requests, batches, fetch positions and committed offsets together. It bounds the memory of the final analysis."""
MAX_OBSERVATIONS_BEFORE_A_FAULT = MAX_OBSERVATIONS - 500_000
"""With more, the run begins no further leadership fault. The rest is for the current fault and for the end of the run."""
LATE_MARKERS_S = 60.0
"""A coordinator writes the markers after it has responded, which may be this long after the application has exited."""
SERVING_GAP_S = 0.25
"""A broker that records nothing for this long is not serving. One that serves says so several times as often."""
# The measurement without faults

START_TIMEOUT_S = 120.0
"""The default of --start-timeout. The command may have to compile the application first."""
STEADY_TIMEOUT_S = 10.0
"""How long the run waits for the other instances and clients after the first one has moved records, in addition to the start time."""
STABLE_GROUP_S = 1.0
"""A group whose last JoinGroup request ended this long ago has finished rebalancing."""
SAMPLE_S = 2.0
MIN_SAMPLE_SIZE = 10
SAMPLE_TIMEOUT_S = 10.0
"""The sample from which the run derives its expectation has the inputs of `SAMPLE_S`. At a low rate, it waits for enough of them."""
FURTHER_RECORDS_S = 2.5
"""A record that comes more than this long after the input's previous one is not measured. The user must then declare the count."""
OTHER_OUTPUTS_S = 15.0
"""How much later than the first output another one may get the sample. If it gets most ids even later, the run ends as unknown."""
UNEXPECTED_SHARE = 0.2
"""The sample has misled the run if more than this share of all ids appear in a way that it did not show. Faults affect far fewer."""
ONE_COMMIT_SUFFICES_S = 10.0
"""A first commit that takes longer than this comes from a timer, and not from a rebalance, so it alone shows the commit interval."""
RATE_WINDOW_S = 3.0
"""The shortest period over which a rate is measured. A shorter one would take a single slow batch for the rate."""
KEEPING_UP_SHARE = 0.75
"""An application keeps up if it processes this share of its input. The rest allows for the noise of a short window."""
SMALL_BACKLOG_S = 1.5
"""A backlog of this many seconds of input is normal, because the run reads an output command only about once a second."""
DRAIN_PATIENCE_S = 20.0
"""A backlog that has not shrunk for this long will not be worked off."""

# Aiming the faults, and judging whether they have landed

MIN_AIM_S = 6.0
"""The shortest wait for the request at which a fault is aimed. The measured commit and send intervals make it longer."""
LONGEST_BATCH_S = 300.0
"""The longest wait for an instance that is working off one batch. This is the default of `max.poll.interval.ms`."""
COMMIT_CHANCE_S = 1.0
COMMIT_CHANCE_FACTOR = 1.3
"""An instance that has not committed within this time plus this many commit intervals has decided not to."""
STEADY_PRODUCER_S = 3.0
"""An application that produces at least this often counts as working only when it produces."""
RETURN_TO_WORK_S = 45.0
"""How long an application gets to work again after a fault, apart from its start. That is the default session timeout of a group."""
SLOW_START_FACTOR = 2
"""A start on a busy machine can take this many times as long as the one that the run has measured."""
IDLE_S = 6.0
"""An instance that has been up for this long without moving a record has nothing to do. That is two heartbeats of a group member."""
REBALANCE_S = 15.0
"""The longest wait for the other members to notice that one has left."""
TAKEOVER_S = 30.0
"""The longest wait for a successor's commit after its first fetch."""
SUCCESSOR_WORK_S = 1.5
"""The least time that a successor gets for the records that it has fetched, before the zombie resumes."""
RECURRING_EXPOSURES = 5
"""If this many commits came before the acknowledgement of an output, the application does that regularly, and a kill must hit it."""
WORKING_BEFORE_S = 10.0
"""A client that moved no record for this long before a fault was idle. The measured send interval is added to it."""
SLOWER_S = 0.02
"""A response was delayed if it took this much longer than twice the usual time."""
SEPARATE_REQUESTS_S = 0.3
"""Two requests that are this far apart show that their client was running. A broker reads those that have piled up much faster."""

# The outputs

CATCH_UP_S = 60.0
"""How long a missing output is awaited after the latest progress, unless the measurements need more or the user has set --catch-up."""
LONGEST_CATCH_UP_S = 900.0
"""The limit for an application that keeps making progress."""
MIN_OUTPUT_PATIENCE_S = 2.0
OUTPUT_DELAY_FACTOR = 2
"""An output is overdue after this many times the measured delay. A run that ends earlier cannot call it lost."""
OUTPUT_COMMAND_TIMEOUT_S = 60.0
VERIFY_TIMEOUT_S = 300.0
