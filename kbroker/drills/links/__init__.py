"""Relays the connections of a service to its other servers, so that they can fail."""
