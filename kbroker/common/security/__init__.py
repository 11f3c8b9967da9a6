"""Principals, and the rules that say what they may do."""
