"""Searches for a schedule of faults and delays in which a student's nodes make a mistake.

A scripted case fits the designs that its author thought of, and a random run seldom delays a message across a leader change. The search
instead builds each run from *moves*. A move looks at the nodes, chooses a leader change, a network partition, messages to hold back or a
crash that fits their state, and lets them run until some event. The search keeps the runs that showed something new, and extends them.

Read the modules in this order:

1. `schedule`: a run of the search, and the name with which a student repeats it.
2. `observer`: what the search sees of each step.
3. `player`: the parts of a move that both projects share. `raft/moves.py` and `kafka/moves.py` add the rest.
4. `guide`: which schedule to play next, and the shrinking. `budget`: when the search ends.
5. `storms`: what it means when a schedule needs too many steps.
"""
