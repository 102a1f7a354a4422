"""The admin APIs for topics and partitions. Read `creation`, `placement`, `deletion`, `reassignment` and `elect_leaders`, in this order."""
