"""Connects a node to the metadata quorum (`raft`) and to the active controller (`controller`).

Read in this order:
1. `control_frames.py` and `control_links.py`: the messages and the connections on the controller listener.
2. `controller_channel.py`: sends a request to the active controller. `controller_host.py` serves it there,
   unless `request_fence.py` finds that it is late.
3. `metadata_publisher.py`: applies committed records to the metadata image and notifies the other components.
   `metadata_state.py` holds that image, and `metadata_replay.py` splits a long replay into steps.
4. `voter_changes.py` and `voter_auto_join.py`: add and remove voters (KIP-853).
"""
