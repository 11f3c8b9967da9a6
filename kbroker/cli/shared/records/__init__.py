"""Owns how `produce` reads records and how `consume` prints them, with or without schemas."""
