"""Helpers that `tests/` and `compat/` share: waiting, free ports and record batches."""
