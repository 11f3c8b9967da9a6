"""Chooses how many jobs drill a service at a time."""
