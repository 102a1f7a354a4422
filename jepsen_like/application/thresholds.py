"""Every duration and threshold that can change a verdict, each with its reason.

A value that only affects how fast a run polls, or how a report looks, stays beside its use. What depends on the application is measured
instead: see `measuring.measurements`.
"""

# Progress after the faults

SETTLE_S = 3.0
"""How long the application keeps running on the healed cluster. It must then catch up with the records that exist."""
