"""Finds out which records of a seed the topics have got, and keeps notes of that."""
