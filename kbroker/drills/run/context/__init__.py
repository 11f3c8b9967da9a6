"""Injects the faults of one round, by implementing the `Context` that fault definitions call."""
