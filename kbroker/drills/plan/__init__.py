"""Decides which scenarios to try, and in which order. It does no I/O."""
