"""Owns the reading and writing of records, without a group or a transaction."""
