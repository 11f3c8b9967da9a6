"""Judges the calm run, and makes the reference for all later rounds from it."""
