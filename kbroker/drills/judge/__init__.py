"""Compares the results of a round with those of the calm run. It does no I/O."""
