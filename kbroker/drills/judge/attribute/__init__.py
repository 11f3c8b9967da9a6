"""Decides which service caused each difference, and collects the facts needed to grade it."""
