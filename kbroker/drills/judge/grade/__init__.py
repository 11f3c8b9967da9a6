"""Decides whether a detected problem is an error, a warning or a note. No other code does."""
