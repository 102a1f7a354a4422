"""The Raft project. `checker` has the rules of the protocol, `driver` the steps that cases are made of, and `cases` the stages."""
