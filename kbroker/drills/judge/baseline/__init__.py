"""Judges the baseline run, and makes the reference for all later rounds from it."""
