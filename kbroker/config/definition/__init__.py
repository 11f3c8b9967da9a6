"""Owns what defines a key: its type, its validator, and whether it can change at run time."""
