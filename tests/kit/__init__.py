"""Helpers that `tests/` and `compat/` share: waits, free ports, batches and requests."""
