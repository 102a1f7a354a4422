"""A search of three replica managers on real logs, with a stub controller and a network that delays messages.

Start with `walk.py`, which takes the steps. `walk_clients.py` sends requests and checks each success response against `history.py`.
`walk_controller.py` elects the leaders. `world.py` is the cluster, `watched_world.py` watches its replicas, and `pairs.py` lists the
changes and the requests that can wait on them.
"""
