"""The code that all coordinators share. It knows nothing of groups or transactions.

It loads a partition's log, appends the records of each decision, responds once they are committed,
and fires timers. It drives one state machine for each partition, called a shard (`shard.py`).
"""
