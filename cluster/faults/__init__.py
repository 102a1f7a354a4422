"""Fault injection on real processes. Chaos runs, fault plans, the command line, the console and the test API all use this package.

    injector = Injector(Nodes(layout), journal=Journal(layout.directory))
    fault = injector.begin(parse_fault("kill leader:orders:0"))
    injector.end(fault)                     restarts the node, and waits until it serves again

Read in this order:
- `raftkafka.faults`: the kinds of fault, and how a fault is written. `targets` finds the nodes and partitions that it names.
- `conditions`: what faults hold in force. `raftkafka.cluster.nodes` applies it, and `fault_files` passes it to the nodes.
- `injector`: starts and ends faults, combines those that overlap, and waits for recovery. `active_fault` is one running fault.
- `process_faults`, `network_faults` and `leadership_faults`: what each kind does.
- `roles` and `role_placement`: the roles that a node had, and how a plan restores them. `interference`: the requests that a fault blocked.
- `journal`: how to undo each fault, on disk. `topic_restore` undoes changes to topics, and `healing` is `raftkafka cluster heal`.
- `plans`, `scenarios` and `runner`: faults over time. `command` is `raftkafka cluster inject`.
"""
