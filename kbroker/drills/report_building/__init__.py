"""Turns the verdicts of a search into the data that reports show, without judging or I/O."""
