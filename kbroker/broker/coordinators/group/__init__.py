"""Consumer groups and committed offsets as state machines: no I/O, no clock, no randomness.

A decision (`GroupShard.decide_*`) takes a request and the time and returns a Result: records for
the log, answers for parked requests, and what to come back with once the records are committed.
What the log holds changes only in `replay`. What it does not hold (who is joining, who must still
sync, deadlines) is gone when another broker becomes the coordinator, and the members tell it anew.

Imports point down, and .ci/imports.toml has the order. At the top, `coordinator` does the I/O and
`shard` routes each decision, for modern groups through `dispatch` and the table in `types`. The
rules follow: `consumer`, `share` and `streams`, then `modern`, then `classic`, each with its state
in a `group` module that knows no rules. `records` and `deadlines` are at the bottom.
"""
