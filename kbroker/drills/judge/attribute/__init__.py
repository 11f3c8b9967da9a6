"""Divides the differences of a round among its services, and names each harm with its facts."""
