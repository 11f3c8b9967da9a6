"""Checks the baseline run (no faults), and derives what all later rounds are compared with."""
