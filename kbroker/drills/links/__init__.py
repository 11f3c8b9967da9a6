"""Relays a service's TCP connections to databases and HTTP servers, to inject faults there."""
