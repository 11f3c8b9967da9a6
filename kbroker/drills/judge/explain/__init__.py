"""Puts a graded harm into words: a message, the story of one record, and the likely mistake."""
