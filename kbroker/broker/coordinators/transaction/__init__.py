"""Transactions as a state machine: no I/O, no clock, no randomness.

A transactional id has one producer id, and at most one transaction at a time. A decision of
`TransactionShard` returns the record with the id's next state, and only replaying that record
changes the state. Once a decision to end a transaction is committed, its partitions get their
markers, and then `decide_completion` ends it.

The modules import one another in one direction: `shard`, then `rules` and `records`, then `state`.
Source: Kafka's TransactionCoordinator and TransactionMetadata.
"""
