"""Writes the text of findings: a message, a timeline of one affected record, and the likely bug."""
