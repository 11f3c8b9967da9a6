"""The workload: applications that run side by side for a minute, and are judged by invariants.

Some bugs need repetition, elapsed time, or two features at once, and so escape short checks. An
application has its own topics, producers and consumers, which send raw requests, since stock
clients hide a closed connection or an expelled member by recovering from it.

`running.py` is the entry. `marks.Invariant` lists the invariants.
"""
