"""Decides which cells to try, and in which order. It does no I/O."""
