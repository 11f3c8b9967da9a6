"""Runs a test suite once for each drill."""
