"""Owns the rules between several keys of a broker."""
