"""Owns the JSON form of records, and its conversion from the exports of other tools."""
