"""Owns the values that have a syntax of their own, such as listeners."""
