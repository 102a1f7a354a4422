"""The Raft project.

Read in this order: `checker` has the rules of the protocol, `driver` the steps that cases are made of, and `cases` the stages.
"""
