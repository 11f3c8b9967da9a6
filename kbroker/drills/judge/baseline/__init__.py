"""Checks the runs without faults, and derives from them the results to expect under faults."""
