"""Owns Avro: its schemas, their compatibility, and its values. `schema.py` is the entry."""
