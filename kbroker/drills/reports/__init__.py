"""Writes the outcome of drills as text, JSON, JUnit XML and HTML."""
