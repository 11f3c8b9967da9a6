"""Decides what to play next on a service, and confirms its failures."""
