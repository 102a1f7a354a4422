"""Tests of the labs: the decision functions, the grader and the `raftkafka lab` commands."""
