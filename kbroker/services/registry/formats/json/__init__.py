"""Owns JSON Schema: its compatibility rules and validation. `schema.py` is the entry."""
