"""The clients of a chaos run. Start with `load`, which runs each client in a process of its own (`process`, `main`).

`workload` and `session` are the basic clients. `pipelined_producer`, `transactional_worker`, `share_worker`, `group_members` and
`leader_probe` add other kinds. `topics` creates and deletes their topics, and `keys` names the partitions in the history.
"""
