"""Decides which service caused each missing, duplicated or wrong result, and gathers the facts."""
