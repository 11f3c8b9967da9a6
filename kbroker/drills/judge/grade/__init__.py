"""Decides whether a harm is an error, a warning or a note. No other code does."""
