"""Every duration and threshold that can change a verdict, each with its reason.

A value that only affects how fast a run polls, or how a report looks, stays beside its use. What depends on the application is measured
instead: see `measuring.measurements`.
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
"""A fault or an error response this shortly before the exit of a process is taken as its cause."""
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
